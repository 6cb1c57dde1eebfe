{% include "host/lib/processes.sh" %}
{% include "host/lib/last_words.sh" %}
pod_runs() { by_name | grep -q " $1\$" || [ -n "$(containers "$1")" ]; }
unit_runs() { [ "$(systemctl show --property=ActiveState -- "$1")" = ActiveState=active ]; }

# await_controllers SECONDS TEST NAME...: whether TEST says of each name that it runs, within that time.
await_controllers() (
    give_up=$(($(date +%s) + $1))
    runs=$2
    shift 2
    code=0
    for name; do
        until "$runs" "$name"; do
            if [ "$(date +%s)" -ge "$give_up" ]; then
                why=$(last_words "$name" "$starts")
                echo "$name does not run${why:+: $why}"
                code=1
                break
            fi
            sleep 0.2
        done
    done
    exit $code
)
