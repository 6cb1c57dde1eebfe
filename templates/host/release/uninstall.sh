# Deletes the keys that stage/kubeadm.sh of the run UNDONE has installed. A file that has changed since then stays.
# values: undone pki
installed=$STATE/$undone/installed
[ -e "$installed" ] || exit 0
if [ -e "$pki/apiserver.crt" ]; then
    echo "the keys stay: kubeadm has set up this machine with them"
    exit 0
fi
while read -r hash path; do
    if [ -f "$path" ] && [ "$(sha256sum <"$path")" = "$hash  -" ]; then
        rm -f "$path" || exit 1
    fi
done <"$installed"
