# Exits 0 if every unit is running.
# values: units...
code=0
for unit; do
    active_state=$(systemctl show --property=ActiveState -- "$unit")
    case $active_state in
    *=active) ;;
    *) echo "$unit is ${active_state#*=}"; code=1 ;;
    esac
done
exit $code
