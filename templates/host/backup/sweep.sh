# Removes snapshots older than a day that an interrupted backup or salvage left here, because each contains every Secret
# of the cluster. Every backup and salvage runs this step, so their directories are found by the step's name. The
# snapshot that a restore takes before it starts is not removed: a restore's directory has a plan.json.
for steps in "$STATE"/*/steps/"$STEP"; do
    run_directory=${steps%/steps/*} # STATE/RUN of that run
    if [ ! -d "$steps" ] || [ -e "$run_directory/plan.json" ]; then continue; fi
    find "$run_directory" -maxdepth 1 \( -name 'safety.db*' -o -name salvage \) -mmin +1440 -exec rm -rf {} + || exit 1
done
