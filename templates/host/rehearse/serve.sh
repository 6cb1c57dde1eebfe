# Restores the snapshot that the laptop has sent, has a throw-away etcd serve it, and asks that for its hash. What the laptop
# has sent is deleted at the end, too. Prints the times at three moments, in seconds since the boot: at the beginning, once it
# is restored, once it is served; then etcd's version; then its answer on a line of its own.
# values: [member] [api_port] unhashed seconds [resources] [egress] options...
#   unhashed       `true` if the snapshot has no sha256 at its end
#   seconds        how long etcd may run
#   resources      GROUP/RESOURCE, with blanks between, if an API server is to list them
#   options        of that API server; `egress` is the content of the file that one of them names
#   RUN/snapshot.db, RUN/etcd, RUN/etcdutl or RUN/etcdctl, RUN/kube-apiserver   from the laptop
#   `listed`, beside this step's log: when the API server began, when it was ready, its version; a line for each resource
{% include "host/lib/throwaway_etcd.sh" %}
{% include "host/lib/find_server.sh" %}
{% include "host/lib/find_api_server.sh" %}
{% include "host/lib/throwaway_api.sh" %}
{% include "host/lib/holder.sh" %}
up() { read -r up _ </proc/uptime && echo "$up"; }
renice -n 19 -p "$$" >/dev/null 2>&1 # a live etcd may be serving
! command -v ionice >/dev/null || ionice -c 3 -p "$$"
echo 1000 >/proc/self/oom_score_adj # if memory runs out, the kernel ends this first

open_folder "$STATE/$RUN/throwaway"
for name in snapshot.db etcd etcdutl etcdctl kube-apiserver; do
    [ ! -e "../$name" ] || mv "../$name" . || exit 1
done
[ ! -e "$STATE/claim" ] || { echo "this host is $(holder "$STATE/claim")"; exit 1; } # a restore has begun since `prepare`
find_server "$folder" "$member"
began=$(up) peer=unix://peer:0
alone="--name rehearsal --data-dir data --initial-cluster rehearsal=$peer --initial-advertise-peer-urls $peer"
ETCDCTL_API=3 "$tool" snapshot restore snapshot.db --skip-hash-check="$unhashed" $alone >log 2>&1 || {
    tail -n 5 log
    exit 1
}
restored=$(up)
serve "$server" "$seconds" --quota-backend-bytes 100000000000 $alone || exit 1
answer=$(curl -q --silent --show-error --max-time "$seconds" --request GET --data '{"revision":0}' \
    --unix-socket peer:0 http://localhost/members/hashkv 2>&1)
served=$(up)
if [ -n "$resources" ]; then
    find_api_server "$folder" "$api_port"
    echo "$egress" >egress.json && start_api "$api_server" "$seconds" "$@" || exit 1
    {
        echo "$served $(up) $(cat api.version)"
        for resource in $resources; do list "$resource"; done
    } >"../steps/rehearse.serve/$ATTEMPT/listed"
    [ "$(ask /livez/etcd)" = ok ] || { echo "kube-apiserver or etcd has ended early: out of memory, or of time"; exit 1; }
fi
echo "$began $restored $served $version"
echo "$answer"
