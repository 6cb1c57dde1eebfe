# Writes the files of a backup schedule, each with a rename, and starts its timers.
# values: files...
#   files   pairs of PATH and TEXT; a file with an empty TEXT is removed
{% include "host/lib/run/act.sh" %}
{% include "host/lib/services/remove_units.sh" %}
timers=
while [ "$#" -gt 0 ]; do
    if [ -z "$2" ]; then
        remove_units "$1" || exit 1
    else
        mkdir -p "${1%/*}" || exit 1
        printf '%s' "$2" >"$1.part" || exit 1
        chmod 600 "$1.part" || exit 1
        publish "$1" || exit 1
        case $1 in *.timer) timers="$timers ${1##*/}" ;; esac # Collect the timers' unit names.
    fi
    shift 2
done
systemctl daemon-reload || exit 1
[ -n "$timers" ] || exit 0 # This host only keeps a copy of the settings.
systemctl enable --quiet $timers && systemctl restart $timers
