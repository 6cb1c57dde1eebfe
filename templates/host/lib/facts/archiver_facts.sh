{% include "host/lib/etcd/wal_archive.sh" %}
archiver_facts() { # PATH...: reports the WAL archivers whose scripts are among these files. Needs lib/facts/facts.sh.
    begin_fact wal_archivers
    for archiver_script; do
        case ${archiver_script##*/} in
        wal-*.sh) if [ -f "$archiver_script" ]; then describe_archiver "$archiver_script"; fi ;;
        esac
    done
    end_fact
}
