# parent_disk: prints the disk on which DATA is or would be created, or nothing if its own disk is not mounted.
parent_disk() (
    findmnt --fstab --noheadings --list --output TARGET | while read -r mount_point; do
        case $data/ in "${mount_point%/}"/*) mountpoint -q "$mount_point" || exit 1 ;; esac
    done || exit 0
    parent=$data
    until [ -e "$parent" ] || [ -L "$parent" ]; do parent=$(dirname "$parent"); done
    if [ -d "$parent" ]; then df -P -k "$parent" | tail -n 1; fi
)
