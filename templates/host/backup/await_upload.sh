# Runs a schedule's uploader until it has uploaded the files NAMES, and fails if it cannot. The uploader belongs to
# systemd, and goes on with the older files.
# values: unit folder uploader names...
all_among() ( # LIST NAME...
    list=$folder/.upload.$1.$uploader
    shift
    for name; do
        grep -qsxF -- "$name" "$list" || exit 1
    done
)
has_failed() { # NAME...
    for name; do
        if all_among 'tried' "$name" && ! all_among 'done' "$name"; then return 0; fi
    done
    return 1
}
# The first start may only join a run that began before these files existed.
for _ in 1 2 3; do
    systemctl start "$unit" >/dev/null 2>&1 &
    client=$!
    patience_s=3 # Once the outcome is known, the uploader gets a moment to finish and to record it.
    while kill -0 "$client" 2>/dev/null && [ "$patience_s" -gt 0 ]; do
        if all_among 'done' "$@" || has_failed "$@"; then patience_s=$((patience_s - 1)); fi
        sleep 1
    done
    kill "$client" 2>/dev/null
    if all_among 'done' "$@"; then exit 0; fi
    if has_failed "$@"; then exit 1; fi
done
exit 1
