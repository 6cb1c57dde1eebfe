{% include "host/lib/etcd/wal_archive.sh" %}
share_limit_s=5 # The directory may be on a file server that is down, which must not hold up a restore.
schedule_setting() { # NAME SCRIPT
    grep -o "$1='[^']*'" "$2" | head -n 1 | cut -d "'" -f 2
}
assigned_path() { # NAME SCRIPT
    sed -n "s/^$1='\{0,1\}\([^']*\)'\{0,1\}\$/\1/p" "$2" | head -n 1
}
{% include "host/lib/etcd/is_unused.sh" %}
describe_recent_holes() ( # MEMBER WAL POSITION: the archiver may be yet to record them, or may be too old to do so.
    read -r series _ <"$3" || exit 0
    born=$(stat -L -c %W "$1/snap/db") # The leader's snapshot replaces the database.
    [ "$born" -gt 0 ] || exit 0
    find_holes "$1" "$2" "$born" $((born + 600)) | sed "s,^,hole $series/.hole.,"
) 2>/dev/null
describe_archiver() ( # SCRIPT: prints the state of the archiver that this installed script belongs to.
    folder=$(schedule_setting folder "$1") cluster=$(schedule_setting cluster "$1") archiver=$(schedule_setting archiver "$1")
    member=$(assigned_path member "$1") wal=$(assigned_path wal "$1")
    echo "cluster $cluster"
    echo "clock $(date +%s)"
    echo "installed $(stat -c %Y "$1")"
    if systemctl is-active --quiet "orchestrator-wal-$cluster.timer" 2>/dev/null; then echo "timer active"; fi
    if systemctl is-failed --quiet "orchestrator-wal-$cluster.service" 2>/dev/null; then echo "service failed"; fi
    if is_unused "$member" "$wal"; then echo "unused $wal"; fi
    timeout -s KILL "$share_limit_s" stat -f "$folder" >/dev/null 2>&1
    if [ $? -gt 1 ]; then
        echo "last 0 failed $folder does not respond"
        exit 0
    fi
    echo "folder $folder"
    for kind in last good; do
        if [ -f "$folder/.wal.$kind.$archiver" ]; then echo "$kind $(head -n 1 "$folder/.wal.$kind.$archiver")"; fi
    done
    list_archive "$folder"
    describe_recent_holes "$member" "$wal" "$folder/wal/.current.$archiver"
)
archiver_facts() { # PATH...: reports the WAL archivers whose scripts are among these files. Needs lib/facts/facts.sh.
    begin_fact wal_archivers
    for archiver_script; do
        case ${archiver_script##*/} in
        wal-*.sh) if [ -f "$archiver_script" ]; then describe_archiver "$archiver_script"; fi ;;
        esac
    done
    end_fact
}
