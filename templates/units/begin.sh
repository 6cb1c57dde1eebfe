# Part of backup.sh and verify.sh: one of each runs at a time, and none while a run holds the host.
#   lock   its file in the folder of the backups     last   the file there that says how the newest attempt ended
umask 077
export LC_ALL=C
echo() { printf '%s\n' "$*"; } # dash's own turns \n in a value into a new line
state='{{ state }}' folder='{{ folder }}' cluster='{{ cluster }}'
{% include "host/lib/is_trusted.sh" %}
is_private "$folder" >&2 || exit 1
mkdir -p -m 700 "$folder" && exec 8>>"$folder/$lock" || exit 1
flock -n 8 || { echo "another one is in progress"; exit 0; }
began=$(date +%s)
tell() { # FILE TEXT
    echo "$2" >"$folder/$1.part" && sync "$folder/$1.part" && mv "$folder/$1.part" "$folder/$1"
}
is_held() { [ -e "$state/claim" ] || [ -e "$state/hold" ]; }
if is_held; then
    tell "$last" "$began skipped a run of orchestrator holds this host"
    exit 0
fi
