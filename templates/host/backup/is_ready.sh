# Exits 0 if this host can take scheduled backups, and otherwise prints the reason. Only root may be able to change the
# backup directory FOLDER. If backups are encrypted, `age` must accept the recipients' keys.
# If it can, it prints the mount point that holds FOLDER.
# values: folder [on_failure] [wal] [secrets] [upload] [program] recipients...
#   on_failure   a unit that systemd must be able to load
#   wal          not empty if the WAL is archived, which needs gzip
#   secrets      not empty if the host saves its files, which needs GNU tar
#   upload       the upload command, which is parsed but not run
#   program      the program that it starts with, if that is known
#   recipients   pairs of `-r` and a public key; none if backups are not encrypted
{% include "host/lib/run/is_trusted.sh" %}
{% include "host/lib/run/upload_shell.sh" %}
is_private "$folder" || exit 1
if [ -n "$on_failure" ]; then
    loaded=$(systemctl show --property=LoadState -- "$on_failure" 2>&1)
    if [ "$loaded" != LoadState=loaded ]; then
        echo "systemd cannot load $on_failure, the unit of --on-failure: ${loaded#LoadState=}"
        exit 1
    fi
fi
if [ -n "$wal" ]; then
    command -v gzip >/dev/null || { echo "the program gzip is not installed, which --wal needs"; exit 1; }
    is_private "$folder/wal" || exit 1
fi
if [ -n "$secrets" ]; then
    tar --version 2>&1 | grep -q 'GNU tar' || { echo "GNU tar is not installed, which --with-secrets needs"; exit 1; }
fi
if [ -n "$upload" ]; then
    error=$(sh -nc "$upload" 2>&1) || { echo "sh cannot parse the command of --upload: $error"; exit 1; }
    if ! upload_shell "$upload" >/dev/null; then
        echo "the program bash is not installed, and sh would miss a failure in the pipeline of --upload"
        exit 1
    fi
fi
if [ -n "$program" ]; then
    path=$(command -v "$program") || { echo "the program $program is not installed, which --upload needs"; exit 1; }
    case $path in /*) may_run "$path" || exit 1 ;; esac
fi
if [ "$#" -gt 0 ]; then
    command -v age >/dev/null || { echo "the program age is not installed"; exit 1; }
    error=$(age "$@" </dev/null 2>&1 >/dev/null) || { echo "$error" | head -n 1; exit 1; }
fi
while [ ! -d "$folder" ]; do folder=$(dirname "$folder"); done
df -P "$folder" | sed -n '$s/.*% //p'
