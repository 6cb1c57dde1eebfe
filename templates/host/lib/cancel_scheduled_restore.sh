cancel_scheduled_restore() { # Renames the DATA/restore.db of run UNDONE, so that etcd's pod does not restore it.
    cancelled=$data/restore.db.kr-$undone
    if [ -e "$cancelled" ]; then cancelled=$cancelled-$RUN; fi
    mv "$data/restore.db" "$cancelled" && sync "$data"
}
