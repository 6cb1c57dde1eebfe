# Stops kubelet once it has started the control plane. It would kill this master's newer DNS pods as soon as it reaches
# an API server, while every kube-proxy still routes lookups to them. api/dns.sh starts kubelet again.
# values: kubelet seconds components...
#   seconds   a guard starts kubelet after this time, even if the laptop is gone, or as soon as a component exits
{% include "host/lib/kubernetes/await_controllers.sh" %}
[ ! -e "$STATE/$RUN/steps/api.dns" ] || exit 0
starts=$STATE/$RUN/steps/api.start
await_controllers 20 pod_runs "$@" || exit 0
processes=$(control_plane_by_name | awk '{ printf " /proc/%s", $1 }')
await_exit="while sleep 1 && ls -d $processes >/dev/null; do :; done"
# shellcheck disable=SC2016 # the guard's own arguments
guard='timeout "$1" sh -c "$2"; systemctl start -- "$3"'
trap 'systemctl start -- "$kubelet"' EXIT
trap 'exit 1' TERM
systemctl stop -- "$kubelet"
if systemd-run --unit="orchestrator-pause-$RUN" /bin/sh -c "$guard" sh "$seconds" "$await_exit" "$kubelet"; then
    trap - EXIT
fi
