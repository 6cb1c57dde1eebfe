# Disables the units that the run with the id UNDONE has enabled.
# values: undone
[ -e "$STATE/$undone/enabled" ] || exit 0
while read -r unit; do
    if [ "$(systemctl is-enabled "$unit" 2>/dev/null)" = enabled ]; then systemctl disable "$unit" || exit 1; fi
done <"$STATE/$undone/enabled"
