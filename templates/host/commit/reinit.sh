# Tells Kublr's etcd pod to delete this member's data and to join the cluster as a new, empty member.
# values: data
#   RUN/result.before   identifies the pod's previous command-result, so that a new one can be recognized
# See the vendor's page, "Restoring single etcd instance". The pod knows other commands too; this script writes only one.
{% include "host/lib/run/act.sh" %}
before=$STATE/$RUN/result.before
if [ -e "$data/command" ]; then
    if [ "$(cat "$data/command")" = reinitialize ] && [ -e "$before" ]; then
        exit 0 # The pod has not yet read the command of a previous attempt.
    fi
    refuse "$data/command exists, and is not from this run"
fi
stat -c '%i %s %y' "$data/command-result" >"$before.part" 2>/dev/null
publish "$before" || exit 1
part=$data/.command.kr-$RUN
echo reinitialize >"$part" && sync "$part" && mv "$part" "$data/command" && sync "$data"
