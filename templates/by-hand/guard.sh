# Part of `prepare HOST` in a runbook. Refuses if this host was already prepared under another name: terminal windows
# look alike, and one host must not get the steps of another.
if [ -e "$folder/host" ] && ! grep -q "^$1 " "$folder/host"; then
    echo "this host is not $1: it was prepared as $(cut -d ' ' -f 1 "$folder/host")"
    return 1
fi
