# Prints the last versions of a Node's mirror pods from a member's files. etcd need not run. Changes nothing.
# A pod that has been replaced stays for a while in the WAL, and in the database's history and free pages.
# values: node directories...
#   directories   those that may hold the database or the WAL
{% include "host/lib/facts/facts.sh" %}
# In the database, a key is followed by field 2 as a number; in a request of the WAL, by field 2 as the value.
key="/pods/kube-system/[a-z0-9-]*(apiserver|controller-manager|scheduler|etcd)[a-z0-9-]*-${node}[$(printf '\020\022')]"

find_versions() { # FILE: prints when kubelet read the manifest, the pod's key, the key's offset, and FILE.
    timeout 10 grep -aboE -e "$key" -e 'config\.seen..[0-9T:-]{19}' "$1" | tr -d '\000-\011\013-\037' |
        awk -F : -v file="$1" '
            $2 ~ /^\/pods/ { offset = $1; key = $2; next }
            key && $1 - offset < 4096 { print substr($0, length($0) - 18), key, offset, file }
            { key = "" }'
}
for directory; do
    for file in "$directory/db" "$directory"/*.wal; do
        if [ -f "$file" ]; then find_versions "$file" & fi
    done
done | sort -r | awk '!seen[$1 $2]++ && ++versions[$2] <= 3' | head -n 24 | while read -r _ _ offset file; do
    tail -c +$((offset + 1)) "$file" | head -c 40000 | base64 | tr -d '\n'
    echo
done | fact mirror_pods
