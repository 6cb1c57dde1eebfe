# is_swapped FILE: succeeds if the manifest in ASIDE equals its replacement, or if the run ABORTED never replaced it.
is_swapped() {
    if [ ! -e "$prefix$1" ]; then
        [ -n "$aborted" ]
        return
    fi
    [ -e "$aside/$1" ] && [ "$(sha256sum <"$prefix$1")" = "$(sha256sum <"$aside/$1")" ]
}
