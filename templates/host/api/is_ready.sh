# Exits 0 if the API server on this host says that it is ready, and the controllers run.
# values: port starts [private] [kubeconfig] [controller_pods] [controller_units] addresses...
#   starts            the folder of the step that lets it start
#   private           a folder for the client's key while this runs
#   controller_pods   the controllers that run as static pods, separated by spaces
#   controller_units  those that run as units
{% include "host/lib/api_ready.sh" %}
{% include "host/lib/controllers.sh" %}
# Once it is started, wait here: over a slow line, the next look would come a round trip late.
seconds=0
[ ! -e "$starts" ] || seconds=3
if said=$(await_api "$seconds" "$@"); then
    # shellcheck disable=SC2086 # lists of names
    await_controllers "$seconds" pod_runs $controller_pods && await_controllers "$seconds" unit_runs $controller_units
    exit
fi
[ -n "$said" ] || why=$(last_words kube-apiserver "$starts" | sed 's/.*err=[\\"]*//; s/[\\"].*//')
echo "the API server on port $port is not ready: ${said:-${why:+it has ended: }${why:-no answer}}"
exit 1
