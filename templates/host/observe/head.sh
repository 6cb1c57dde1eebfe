# Prints the first BYTES bytes of a file, or their sha256 if HASHED is not empty.
# values: path bytes [hashed]
if [ -n "$hashed" ]; then head -c "$bytes" "$path" | sha256sum; else head -c "$bytes" "$path"; fi
