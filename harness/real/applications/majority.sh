#!/bin/sh
# The readiness probe of `raft`: two of its three members have worked in the last five seconds.
# The first member of a new set has no peer yet, so /lab/founding waives that.
set -eu

if [ -e /lab/founding ]; then
    exit 0
fi
read -r now _ </proc/uptime

working_members() {
    tail -n 200 /lab/log | while read -r app _ _ _ at event; do
        case "$app $event" in
        "raft-"?" working")
            if [ $((${now%.*} - ${at%.*})) -le 5 ]; then echo "$app"; fi
            ;;
        esac
    done | sort -u
}

[ "$(working_members | wc -l)" -ge 2 ]
