# upload_shell COMMAND: prints the shell, with its options, that runs an upload command. Fails if the host has none.
# Without pipefail, `gpg | rclone rcat` stores an empty file and succeeds when gpg fails. Not every dash has the option.
upload_shell() {
    if ! has_pipeline "$1"; then
        echo sh
    elif sh -o pipefail -c : 2>/dev/null; then
        echo sh -o pipefail
    elif bash --posix -o pipefail -c : 2>/dev/null; then
        echo bash --posix -o pipefail
    else
        return 1
    fi
}
has_pipeline() { printf '%s\n' "$1" | grep -q '[^|]|[^|]'; }
