# Exits 1 if DATA contains a file that would make Kublr's etcd pod replace its data at the next start.
for name in restore.db command; do
    [ ! -e "$data/$name" ] || { echo "$data/$name exists"; exit 1; }
done
