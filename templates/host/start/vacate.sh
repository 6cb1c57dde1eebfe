# Empties a machine whose join, the run with the id UNDONE, was abandoned. Renames the PATHS that kubeadm has written.
# values: undone kubelet member paths...
{% include "host/lib/services/processes.sh" %}
# A kubelet that has never reached an API server does not stop a pod when its manifest disappears.
systemctl stop -- "$kubelet" || exit 1
while :; do
    processes=$(control_plane_by_name; etcds_using "$member/snap/db")
    [ -n "$processes" ] || break
    echo "$processes" | while read -r pid _; do kill -9 "$pid"; done
    sleep 1
done
for path; do
    # kubelet ignores a manifest whose name begins with a dot.
    if [ -e "$path" ]; then mv "$path" "${path%/*}/.${path##*/}.kr-$undone" || exit 1; fi
done
