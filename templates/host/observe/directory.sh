# Lists the files in a directory, one per line: size, time of the last change, and name.
# values: folder
cd "$folder" || exit 1
find -L . -maxdepth 1 -type f -exec stat -L -c '%s %Y %n' {} +
