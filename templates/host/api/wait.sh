# Gives the API server on this host time to become ready before the controllers start. Never fails, because the
# controllers should start in any case.
# values: port seconds [private] [kubeconfig] addresses...
#   private   a directory that holds the client's key while this script runs
# A controller-manager that finds no API server for ten seconds exits, and kubelet delays its next start.
{% include "host/lib/kubernetes/api_ready.sh" %}
deadline=$(($(date +%s) + seconds))
until await_api 0 "$@" >/dev/null; do
    if [ "$(date +%s)" -ge "$deadline" ]; then
        echo "the API server is not ready after $seconds s: the controllers start anyway"
        break
    fi
    sleep 0.7
done
