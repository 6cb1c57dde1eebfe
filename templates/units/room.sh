# Part of backup.sh: `days` alone sets no limit to the size of the backups, so the oldest go early if the disk fills up.
# A `keep` is a limit that the operator has chosen, and is never undercut.
next_period_kib() ( # BACKUP_KIB: prints how much the directory grows until the next job has ended.
{%- if wal %}
    # The archiver wants room for a whole segment of 64 MB. A period may be twice as busy as the last one.
    archived=$(find "$folder/wal" -name '*.wal.gz*' -mmin -{{ period_s // 60 }} -exec du -k {} + 2>/dev/null | cut -f 1)
    growth=$(($1 + 65536))
    for kib in $archived; do growth=$((growth + 2 * kib)); done
    echo "$growth"
{%- else %}
    echo "$1"
{%- endif %}
)
is_short_of_room() ( # Succeeds if the next period would leave under {{ free_percent }}% of the disk free.
    backup_bytes=$(stat -L -c %s "$folder/$(own_backup_files | head -n 1)") || exit 1
    backup_kib=$((backup_bytes / 1024))
    sizes=$(df -P -k "$folder" | tail -n 1 | grep -oE '( +[0-9]+){3} +[0-9]+%') || exit 1
    set -- $sizes # total, used and free KiB
    reserve_kib=$(($1 * {{ free_percent }} / 100))
{%- if wal %}
    archiver_reserve_kib=$((2 * backup_kib + 1048576)) # Below this, wal.sh would stop.
    if [ "$reserve_kib" -lt "$archiver_reserve_kib" ]; then reserve_kib=$archiver_reserve_kib; fi
{%- endif %}
    [ $(($3 - $(next_period_kib "$backup_kib"))) -lt "$reserve_kib" ]
)
spare_backups() ( # Prints the backups beyond the newest {{ default_keep }}, oldest first.
    keep={{ default_keep }} days=''
    good_backups | backups_to_remove | sort
)
deleted_for_room=0
make_room() {
    if [ -n "$keep" ] || ! is_short_of_room; then return 0; fi
    for old_file in $(spare_backups); do
        is_short_of_room || break
        remove_backup "$old_file"
        deleted_for_room=$((deleted_for_room + 1))
        write_status ".room.$taker" "$deleted_for_room"
    done
}
