# Keeps stopped units from starting, even after a reboot or through socket activation. This is called the hold.
# values: folder units...
#   folder       where each unit gets a drop-in, which lets the unit start only if the hold file is absent
#   STATE/hold   the hold file, which contains the run's id
hold=$STATE/hold
echo "$RUN" >"$hold.part" || exit 1
sync "$hold.part" || exit 1
mv "$hold.part" "$hold" || exit 1
sync "$STATE" || exit 1
for unit; do
    mkdir -p "$folder/$unit.d" || exit 1
    printf '[Unit]\nConditionPathExists=!%s\n' "$hold" >"$folder/$unit.d/50-orchestrator-hold.conf" || exit 1
    sync "$folder/$unit.d/50-orchestrator-hold.conf" "$folder/$unit.d" || exit 1
done
sync "$folder" && systemctl daemon-reload
