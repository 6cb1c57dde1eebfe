# Removes from FOLDER the systemd drop-ins with which a restore kept these units stopped. Other drop-ins stay.
# values: folder units...
for unit; do
    rm -f "$folder/$unit.d/50-orchestrator-hold.conf"
    rmdir "$folder/$unit.d" 2>/dev/null || :
done
systemctl daemon-reload
