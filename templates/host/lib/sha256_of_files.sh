sha256_of_files() ( # DIRECTORY: hashes every file below it, in the output format of sha256sum.
    cd "$1" || exit 1
    if command -v openssl >/dev/null; then # faster: see sha256.sh
        # openssl puts a `*` before each path, which is removed.
        find . -type f -exec openssl dgst -sha256 -r {} + | while read -r sum path; do echo "$sum  ${path#\*}"; done
    else
        find . -type f -exec sha256sum {} +
    fi
)
