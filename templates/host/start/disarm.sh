# Renames a leftover DATA/restore.db. Otherwise Kublr's etcd pod would restore it again at every start, and lose all
# newer writes.
# values: data kept peer_url peer_address peer_ca peer_cert peer_key
#   kept   where the old data was set aside
# The file is renamed only while the member responds. A host that has rebooted since its data was verified may be
# restoring again, and the rename would leave it with half of the data.
{% include "host/lib/run/act.sh" %}
{% include "host/lib/etcd/query_peer.sh" %}
if [ -e "$data/restore.db" ]; then
    [ -n "$(query_peer /members)" ] || refuse "the member on this host does not respond: it may be restoring again"
    mv "$data/restore.db" "$data/restore.db.kr-$RUN" || exit 1
    sync "$data" || exit 1
fi
# keep/copy.sh may have left hard links in KEPT.part. Truncate the files that have no other link left. That frees their
# space, but keeps their inode numbers in use.
if [ -d "$kept.part" ]; then find "$kept.part" -type f -links 1 -exec truncate -s 0 {} +; fi
