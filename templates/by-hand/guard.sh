# Terminal windows look alike, so make sure that one host does not get the steps of another.
if [ -e "$folder/host" ] && ! grep -q "^$1 " "$folder/host"; then
    echo "this host is not $1: it was prepared as $(cut -d ' ' -f 1 "$folder/host")"
    return 1
fi
