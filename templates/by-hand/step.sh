#!/bin/sh
# step NAME...: runs these steps of the plan on this host, in order, and stops at the first failure.
# Repeating the command is harmless: a step that has succeeded does not run again.
cd "$(dirname "$0")" || exit 1
. ./functions.sh
read -r host state run <host

run_step() { # STEP: sets `output` to the result.
    attempt=$(cat "$state/$run/attempt") # Each start or resume of the run is an attempt: NUMBER-byhand here.
    case $attempt in
    *-byhand) ;;
    *)
        output="attempt $attempt has taken over this host: another laptop continues the run"
        return 1
        ;;
    esac
    if grep -qsx 0 "$state/$run/steps/$1"/*/exit; then return 0; fi # The step has succeeded in some attempt.
    read -r _ limit leaves_daemon rerunnable script <"steps/$1" # The first line is a comment with these settings.
    if [ "$script" = - ]; then script=; fi
    case $(action_state "$state/$run/steps/$1/$attempt") in
    waiting* | running*) ;; # `act` starts the step, or waits for it.
    died*)
        output="it started, but its result is unknown: find out what it did before you continue"
        [ "$rerunnable" = yes ] || return 1
        next_attempt || return 1
        ;;
    *) next_attempt || return 1 ;;
    esac
    text=$(cat echo.sh "steps/$1" ${script:+"scripts/$script"}) || return 1
    output=$(act 86400 "$state" "$run" "$attempt" "$(cat act.sh)" "$1" "$limit" "$leaves_daemon" "$text")
    case $output in "ended 0"*) return 0 ;; esac
    return 1
}

next_attempt() { # Registers a new attempt, because a failed step can run again only in a later one.
    attempt=$(($(attempt_number "$attempt") + 1))-byhand
    output=$(settle "$state" "$run" "$attempt" 600 | tail -n 1)
    [ "$output" = settled ]
}

for step; do
    [ -e "steps/$step" ] || { echo "$host has no step $step"; exit 64; }
done
for step; do
    if ! run_step "$step"; then
        printf '%s\n' "$output" | grep -v '^ *$'
        echo "$host $step: FAILED"
        exit 1
    fi
    echo "$host $step: done"
done
