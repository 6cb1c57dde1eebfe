hold=$STATE/hold
if [ -e "$hold" ] && [ "$(cat "$hold")" != "${undone:-$RUN}" ]; then
    exit 1 # The hold belongs to another run.
fi
rm -f "$hold" && sync "$STATE"
