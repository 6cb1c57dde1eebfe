# Removes snapshots older than a day that backups and salvages left here when their laptop died, because each contains every
# Secret of the cluster. All such runs ran this step. A restore's safety snapshot stays; its run is recognized by its plan.
for steps in "$STATE"/*/steps/"$STEP"; do
    run_directory=${steps%/steps/*}
    if [ ! -d "$steps" ] || [ -e "$run_directory/plan.json" ]; then continue; fi
    find "$run_directory" -maxdepth 1 \( -name 'safety.db*' -o -name salvage \) -mmin +1440 -exec rm -rf {} + || exit 1
done
