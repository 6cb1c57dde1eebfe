# Shared by a schedule's scripts: only one of each runs at a time, and none starts while a run holds the host.
#   lock   the name of the lock file in the backup directory
#   last   the name of the file there that records the result of the latest attempt
umask 077
export LC_ALL=C
{{ prelude }}
state='{{ state }}' folder='{{ folder }}' cluster='{{ cluster }}'
{% include "host/lib/run/is_trusted.sh" %}
is_private "$folder" >&2 || exit 1
mkdir -p -m 700 "$folder" || exit 1
exec 8>>"$folder/$lock" || exit 1
flock -n 8 || { echo "another one is in progress"; exit 0; }
began=$(date +%s)
time_for_name() ( # Masters that share a directory or a destination take turns by the second, so that their names never collide.
    while now=$(date +%s) && [ $((now % {{ turns }})) != {{ turn }} ]; do sleep 1; done
    echo "$now"
)
write_status() { # FILE TEXT
    echo "$2" >"$folder/$1.part" && sync "$folder/$1.part" && mv "$folder/$1.part" "$folder/$1"
}
is_held() { [ -e "$state/claim" ] || [ -e "$state/hold" ]; }
if is_held; then
    write_status "$last" "$began skipped a run of orchestrator holds this host"
    exit 0
fi
