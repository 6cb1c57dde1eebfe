# Waits until no API server, controller-manager or scheduler is alive on this host, and kills those that hang.
# values: seconds [ender] [port]
#   seconds   the length of two waits. The processes get a first SIGTERM from `ender`. This script waits, sends a second
#             SIGTERM, waits again, and sends SIGKILL. 0 sends SIGKILL at once.
#   ender     the unit that is expected to send the first SIGTERM, such as kubelet; empty if systemd itself sends it
#   port      the API server's port
# An API server that has lost its etcd, or has open watches, hangs in its graceful shutdown for up to a minute. A second
# SIGTERM makes it exit at once (k8s.io/apiserver, pkg/server/signal.go). None of the three components has data to lose.
{% include "host/lib/services/stop_processes.sh" %}
stop_processes control_plane "$port"
# A binary with an unusual name is found only through the container runtime, and that query may have timed out. If the
# port is still open, query again with a timeout of 30 s. The pids only show that such a container exists:
# stop_processes queries the runtime itself.
if [ -n "$port" ] && is_listening "$port" && [ -n "$(container_pids kube-apiserver 30)" ]; then
    stop_processes control_plane "$port"
fi
