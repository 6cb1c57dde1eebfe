checksums() { # PATH JSON...: prints `JSON:"SHA256"` for each readable file, separated by commas.
    comma=
    while [ "$#" -gt 1 ]; do
        if sum=$(sha256sum <"$1"); then
            printf '%s%s:"%s"' "$comma" "$2" "${sum%% *}"
            comma=,
        fi
        shift 2
    done 2>/dev/null
}
