# Prints `SECONDS MEMBER` for each `member` directory in or one level below these directories: when its database was
# last written. Changes nothing.
# values: directories...
for directory; do
    for member in "$directory"/member "$directory"/*/member; do
        if written_s=$(stat -c %Y "$member/snap/db" 2>/dev/null); then echo "$written_s $member"; fi
    done
done
