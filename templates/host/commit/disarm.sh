# Renames a restore.db that run UNDONE has left: etcd's pod would restore that file when it starts.
# values: data undone
{% include "host/lib/act.sh" %}
refuse_unless_held
[ -e "$data/restore.db" ] || exit 0
aside=$data/restore.db.kr-$undone
[ ! -e "$aside" ] || aside=$aside-$RUN
mv "$data/restore.db" "$aside" && sync "$data"
