# Reports which run has locked the host, and the state of each step of the run with the id RUN. Without RUN,
# reports the steps of the run that holds the lock. Changes nothing.
# values: state [run]
{% include "host/lib/run/forget.sh" %}
{% include "host.sh" %}
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/facts/run_facts.sh" %}
[ -d "$state" ] || exit 0
run_facts "$state"
if [ -z "$run" ]; then # when each run has locked the host, by this host's clock
    begin_fact locked_at
    for started in "$state"/*/steps/claim.take/*/started; do
        [ -e "$started" ] || continue
        read -r _ _ _ seconds <"$started"
        folder=${started%/steps/*}
        echo "${folder##*/} $seconds"
    done
    end_fact
fi
fact now date +%s
if [ -z "$run" ] && [ -e "$state/claim" ]; then
    run=$(cat "$state/claim")
    run=${run#*\"run\":\"} # the lock's JSON from the run's id on
    run=${run%%\"*} # only the id
fi
if [ -z "$run" ] || [ ! -d "$state/$run" ]; then exit 0; fi
echo "$run" | fact run
list_actions "$state" "$run" | fact acts
if [ -e "$state/$run/undone" ]; then fact undone <"$state/$run/undone"; fi
if [ -e "$state/$run/plan.json" ]; then sha256sum <"$state/$run/plan.json" | fact plan_sha256; fi
( # when each step started and finished, by this host's clock
    cd "$state/$run/steps" 2>/dev/null && stat -c '%Y %n' */*/started */*/exit 2>/dev/null
) | fact times
