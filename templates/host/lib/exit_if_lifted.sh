# Exits 0 if the step that lifts the hold, whose directory is LIFTS, has started.
if [ -n "$lifts" ]; then
    for started in "$lifts"/*/started; do
        if [ -e "$started" ]; then exit 0; fi
    done
fi
