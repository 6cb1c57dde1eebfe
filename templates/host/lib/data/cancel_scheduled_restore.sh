# cancel_scheduled_restore: renames DATA/restore.db, so that etcd's pod does not restore it. The new name has the id of
# the run that wrote the file, UNDONE.
cancel_scheduled_restore() {
    cancelled=$data/restore.db.kr-$undone
    if [ -e "$cancelled" ]; then cancelled=$cancelled-$RUN; fi
    mv "$data/restore.db" "$cancelled" && sync "$data"
}
