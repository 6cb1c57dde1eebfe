# Prints the size and type of a file, and its sha256 if HASHED is not empty.
# values: path [hashed]
stat -L -c '%s %F' "$path" || exit
if [ -n "$hashed" ]; then sha256sum <"$path"; fi
