# remove_units PATH...: stops the timers among these files of a backup schedule, and deletes all the files. Needs
# lib/run/act.sh.
remove_units() {
    for path; do
        [ -e "$path" ] || continue
        grep -qE '^(# |\{"comment":")Written by orchestrator' "$path" || refuse "$path was not written by orchestrator"
    done
    for path; do
        [ -e "$path" ] || continue
        case $path in
        *.timer)
            systemctl disable --quiet "${path##*/}" || return 1
            systemctl stop "${path##*/}" || return 1
            ;;
        esac
    done
    rm -f "$@"
}
