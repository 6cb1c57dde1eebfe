# Restores the uploaded snapshot, serves it with a temporary etcd, and queries its hash. The uploaded files are deleted
# at the end. The first output line has three times and etcd's version. The times are the host's uptime in seconds at
# the start, after the restore and after the hash. The second line is etcd's response.
# values: [member] [api_port] unhashed seconds [resources] [egress] options...
#   unhashed       `true` if the snapshot has no sha256 at its end
#   seconds        how long etcd may run
#   resources      GROUP/RESOURCE, separated by spaces, if an API server should list them
#   options        the options of that API server
#   egress         the content of egress.json, a file that one of those options refers to
#   RUN/snapshot.db, RUN/etcd, RUN/etcdutl or RUN/etcdctl, RUN/kube-apiserver   the files that the laptop uploaded
#   listed         an output file next to this step's log. It has the API server's start time, ready time and version,
#                  then a line per resource
{% include "host/lib/etcd/throwaway_etcd.sh" %}
{% include "host/lib/etcd/find_server.sh" %}
{% include "host/lib/kubernetes/find_api_server.sh" %}
{% include "host/lib/kubernetes/throwaway_api.sh" %}
{% include "host/lib/run/holder.sh" %}
uptime_s() { read -r up _ </proc/uptime && echo "$up"; }
renice -n 19 -p "$$" >/dev/null 2>&1 # A live etcd may be serving.
if command -v ionice >/dev/null; then ionice -c 3 -p "$$"; fi
echo 1000 >/proc/self/oom_score_adj # If memory runs out, the kernel kills the rehearsal first.

enter_work_directory "$STATE/$RUN/throwaway"
for name in snapshot.db etcd etcdutl etcdctl kube-apiserver; do
    if [ -e "../$name" ]; then mv "../$name" . || exit 1; fi
done
# A restore may have started since prepare.sh.
[ ! -e "$STATE/claim" ] || { echo "this host is $(describe_holder "$STATE/claim")"; exit 1; }
find_server "$folder" "$member"
case $version in
3.[0-3].* | 3.4.[0-3])
    echo "etcd $version is too old to rehearse: pass the directory of 3.4.4 or newer with --etcd"
    exit 1
    ;;
esac
began=$(uptime_s) peer=unix://peer:0
single_member="--name rehearsal --data-dir data --initial-cluster rehearsal=$peer --initial-advertise-peer-urls $peer"
if ! ETCDCTL_API=3 "$tool" snapshot restore snapshot.db --skip-hash-check="$unhashed" $single_member >log 2>&1; then
    tail -n 5 log
    exit 1
fi
restored=$(uptime_s)
start_etcd "$server" "$seconds" --quota-backend-bytes 100000000000 $single_member || exit 1
response=$(curl -q --silent --show-error --max-time "$seconds" --request GET --data '{"revision":0}' \
    --unix-socket peer:0 http://localhost/members/hashkv 2>&1)
served=$(uptime_s)
if [ -n "$resources" ]; then
    find_api_server "$folder" "$api_port"
    echo "$egress" >egress.json || exit 1
    start_api "$api_server" "$seconds" "$@" || exit 1
    {
        echo "$served $(uptime_s) $(cat api.version)"
        for resource in $resources; do count_objects "$resource"; done
    } >"../steps/rehearse.serve/$ATTEMPT/listed"
    [ "$(api_request /livez/etcd)" = ok ] || { echo "kube-apiserver or etcd exited early: out of memory, or timed out"; exit 1; }
fi
echo "$began $restored $served $version"
echo "$response"
