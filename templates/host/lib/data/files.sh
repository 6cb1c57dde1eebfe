# stat_files FORMAT DIRECTORY...: runs `stat` on every file below, sorted by name. Fails if the output is incomplete.
# It avoids `find -exec`, because BusyBox's find would run BusyBox's stat, which does not know the birth time (%W).
stat_files() {
    format=$1
    shift
    names=$(find "$@" -type f) || return 1
    printf '%s\n' "$names" | sort | {
        code=0
        while IFS= read -r name; do
            [ -n "$name" ] || continue
            stat -c "$format" "$name" || code=1
        done
        exit "$code"
    }
}
