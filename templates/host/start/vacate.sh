# Empties a machine whose join, the run with the id UNDONE, was given up. Renames the PATHS that kubeadm has written.
# values: undone kubelet paths...
{% include "host/lib/services/processes.sh" %}
for path; do
    # kubelet ignores a manifest whose name begins with a dot.
    if [ -e "$path" ]; then mv "$path" "${path%/*}/.${path##*/}.kr-$undone" || exit 1; fi
done
deadline=$(($(date +%s) + 120))
while [ -n "$(control_plane_by_name)" ]; do
    [ "$(date +%s)" -lt "$deadline" ] || { echo "kubelet does not stop the control plane: reboot this machine"; exit 1; }
    sleep 1
done
systemctl stop -- "$kubelet"
