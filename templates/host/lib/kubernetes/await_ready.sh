{% include "host/lib/kubernetes/api_ready.sh" %}
{% include "host/lib/kubernetes/controllers.sh" %}
api_keeps_exiting() { keeps_exiting kube-apiserver "$STATE/$RUN/steps/api.start"; }
# await_ready SECONDS ADDRESS...: is like await_api, but also waits for a server that needs credentials, and not for one
# that keeps exiting.
await_ready() (
    deadline=$(($(date +%s) + $1))
    shift
    until await_api 0 "$@" >/dev/null; do
        [ "$(date +%s)" -lt "$deadline" ] || exit 1
        if api_keeps_exiting; then exit 1; fi
        sleep 0.5
    done
)
