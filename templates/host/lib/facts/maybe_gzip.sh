# maybe_gzip [FILE]: prints FILE or standard input, compressed if gzip is installed.
maybe_gzip() { if command -v gzip >/dev/null; then gzip -c "$@"; else cat "$@"; fi; }
