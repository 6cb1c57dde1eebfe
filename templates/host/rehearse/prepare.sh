# Checks that this host can run a rehearsal, which is a trial restore into a temporary etcd. First deletes what a
# previous rehearsal left here.
# values: disk_kb memory_kb [member] [api] [api_port] brought...
#   member    the data directory of this host's etcd, if it has one
#   api       not empty if the rehearsal needs an API server
#   api_port  the port of this host's own API server, if it has one
#   brought   the names of the binaries that the laptop has just uploaded, if any
{% include "host/lib/etcd/find_server.sh" %}
{% include "host/lib/kubernetes/find_api_server.sh" %}
{% include "host/lib/run/holder.sh" %}
cd "$STATE/$RUN" || exit 1
rm -rf throwaway snapshot.db*
for name in etcd etcdutl etcdctl kube-apiserver; do
    case " $* " in
    *" $name "*) chmod 700 "$name" || exit 1 ;; # NAME is among the uploaded binaries.
    *) rm -f "$name" "$name".* || exit 1 ;;
    esac
done
for old in steps/*/*; do # steps/STEP/ATTEMPT
    if [ "${old##*/}" != "$ATTEMPT" ]; then rm -rf "$old"; fi
done
[ ! -e "$STATE/claim" ] || { echo "this host is $(describe_holder "$STATE/claim")"; exit 1; }

require_free() { # WHAT FREE_KB NEEDED_KB
    [ "$2" -ge "$3" ] || { echo "not enough free $1: $(($2 >> 10)) MiB, and a rehearsal needs $(($3 >> 10)) MiB"; exit 1; }
}
if disk=$(df -P -k . | tail -n 1); then
    set -- $disk # $4 is the free space in KiB.
    require_free "space in $STATE" "$4" "$disk_kb"
fi
if memory=$(grep MemAvailable /proc/meminfo); then
    set -- $memory # $2 is the available memory in KiB.
    require_free memory "$2" "$memory_kb"
fi
for name in curl ${api:+openssl}; do
    command -v "$name" >/dev/null || { echo "the program $name is not installed"; exit 1; }
done
find_server . "$member"
if [ -n "$api" ]; then find_api_server . "$api_port"; fi
