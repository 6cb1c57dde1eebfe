# Removes the hold file, which keeps the host's units stopped. It must belong to this run, or to the run with the id
# UNDONE if this run undoes that one.
hold=$STATE/hold
if [ -e "$hold" ] && [ "$(cat "$hold")" != "${undone:-$RUN}" ]; then
    exit 1 # The hold belongs to another run.
fi
rm -f "$hold" && sync "$STATE"
