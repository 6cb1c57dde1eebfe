# Exits 0 if a temporary etcd can run here. This is checked before the member is stopped and removed.
# values: program owner runs_as [peer_key]
#   owner     `UID:GID MODE LABEL` of the member directory; only UID:GID is used
#   runs_as   `UID:GID` of etcd's service
{% include "host/lib/etcd/as_etcd.sh" %}
[ -x "$program" ] || { echo "$program is not executable"; exit 1; }
as_etcd "$program" "${owner%% *}" "$runs_as" "$peer_key"
