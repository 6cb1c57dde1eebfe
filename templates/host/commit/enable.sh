# Makes these units start at boot. It starts none of them now.
# values: units...
#   RUN/enabled   the units that were disabled before, for an undo
for unit; do
    [ "$(systemctl is-enabled "$unit" 2>/dev/null)" = disabled ] || continue
    echo "$unit" >>"$STATE/$RUN/enabled" || exit 1
    systemctl enable "$unit" || exit 1
done
sync
