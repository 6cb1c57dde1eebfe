{% include "host/lib/kubernetes/controllers.sh" %}
# await_controllers SECONDS TEST NAME...: succeeds if the function TEST succeeds for every NAME within SECONDS.
await_controllers() (
    deadline=$(($(date +%s) + $1))
    is_running=$2
    shift 2
    code=0
    for name; do
        until "$is_running" "$name"; do
            if [ "$(date +%s)" -ge "$deadline" ]; then
                error=$(fatal_log_line "$name" "$starts")
                echo "$name is not running${error:+: $error}"
                keeps_exiting "$name" "$starts"
                code=1
                break
            fi
            sleep 0.2
        done
    done
    exit $code
)
