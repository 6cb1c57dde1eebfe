# Reports each unit in "$@" that is still running, and exits: with 1 if there is one, otherwise with `code`.
for unit; do
    active_state=$(systemctl show --property=ActiveState -- "$unit")
    case $active_state in
    *=inactive | *=failed) ;;
    *) echo "$unit is ${active_state#*=}"; code=1 ;;
    esac
done
exit $code
