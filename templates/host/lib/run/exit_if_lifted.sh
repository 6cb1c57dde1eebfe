# Exits 0 if the step that allows the host's units to start again has begun. LIFTS is that step's directory.
if [ -n "$lifts" ]; then
    for started in "$lifts"/*/started; do
        if [ -e "$started" ]; then exit 0; fi
    done
fi
