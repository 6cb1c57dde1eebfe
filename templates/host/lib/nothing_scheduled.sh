# Exits 1 if DATA contains a file that etcd's pod would act on at its next start.
for name in restore.db command; do
    [ ! -e "$data/$name" ] || { echo "$data/$name exists"; exit 1; }
done
