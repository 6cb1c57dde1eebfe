# Undoes what run UNDONE has written: puts the old files back, and deletes the new ones. One that has changed since then gets
# a name with this run's id instead.
# values: undone units...
{% include "host/lib/act.sh" %}
{% include "host/lib/put_files.sh" %}
placed=$STATE/$undone/placed
[ -e "$placed" ] || exit 0
[ ! -e "$STATE/$undone/finished" ] || refuse "run $undone is finished: its old files are deleted"
refuse_if_units_run "$@"
withdraw() { # CONTENT PATH
    is_there "$2" || return 0
    if [ "$(content_of "$2")" = "$1" ]; then rm -f "$2"; else mv -T "$2" "$(old_of "$2" "$RUN")"; fi
}
tab=$(printf '\t')
tac "$placed" | while IFS=$tab read -r was content path; do
    rm -rf "$(old_of "$path" "$undone").part"
    old=$(old_of "$path" "$undone")
    case $was in
    folder) rmdir "$path" 2>/dev/null || : ;;
    new) withdraw "$content" "$path" ;;
    old) ! is_there "$old" || { withdraw "$content" "$path" && mv -T "$old" "$path"; } ;;
    esac || exit 1
done || exit 1
sync
[ ! -d /run/systemd/system ] || systemctl daemon-reload
