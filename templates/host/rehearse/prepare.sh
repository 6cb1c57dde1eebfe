# Deletes what an earlier rehearsal has left here, and checks that this host can carry one.
# values: disk_kb memory_kb [member] [api] [api_port] brought...
#   member    where the etcd of this host has its data, if it has one
#   api       not empty if an API server is wanted; `api_port` is that of the host's own, if it has one
#   brought   the names of the programs that the laptop has just sent, if any
{% include "host/lib/find_server.sh" %}
{% include "host/lib/find_api_server.sh" %}
{% include "host/lib/holder.sh" %}
cd "$STATE/$RUN" || exit 1
rm -rf throwaway snapshot.db*
for name in etcd etcdutl etcdctl kube-apiserver; do
    case " $* " in *" $name "*) chmod 700 "$name" ;; *) rm -f "$name" "$name".* ;; esac || exit 1
done
for old in steps/*/*; do [ "${old##*/}" = "$ATTEMPT" ] || rm -rf "$old"; done
[ ! -e "$STATE/claim" ] || { echo "this host is $(holder "$STATE/claim")"; exit 1; }

enough() { # WHAT FREE_KB NEEDED_KB
    [ "$2" -ge "$3" ] || { echo "not enough free $1: $(($2 >> 10)) MiB, and a rehearsal needs $(($3 >> 10)) MiB"; exit 1; }
}
disk=$(df -P -k . | tail -n 1) && set -- $disk && enough "space in $STATE" "$4" "$disk_kb"
memory=$(grep MemAvailable /proc/meminfo) && set -- $memory && enough memory "$2" "$memory_kb"
for name in curl ${api:+openssl}; do
    command -v "$name" >/dev/null || { echo "the program $name is not installed"; exit 1; }
done
find_server . "$member"
[ -z "$api" ] || find_api_server . "$api_port"
