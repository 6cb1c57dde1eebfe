# Reports kubelet's records of CSI volumes, which survive a reboot. Needs facts.sh and pods.sh. No mount is accessed,
# because a dead one would hang.
kubelet_root() {
    for name in $(grep -lsx kubelet /proc/[0-9]*/comm); do
        tr '\0' ' ' <"${name%/*}/cmdline" | sed -nE 's#.* --root-dir[= ](/[^ ]*[^ /]).*#\1\n#p'
    done | head -n 1
}
disk_facts() (
    find_pod_directory
    root=$(kubelet_root) # After a reboot, no mount shows kubelet's directory, and an unused default one may exist.
    if [ -n "$root" ] && [ -d "$root/pods" ]; then pod_directory=$root/pods; fi
    csi=${pod_directory%/*}/plugins/kubernetes.io/csi
    set --
    for record in "$pod_directory"/*/volumes/kubernetes.io~csi/*/vol_data.json "$csi"/*/*/vol_data.json \
        "$csi"/volumeDevices/*/data/vol_data.json; do
        if [ -f "$record" ]; then set -- "$@" "${record%/*}"; fi
    done
    begin_fact disks # TIME DIRECTORY RECORD
    if [ $# -gt 0 ]; then
        # A kubelet that starts rewrites each record, but that does not change the time of its directory.
        stat -c '%Y %n' "$@" 2>/dev/null | while read -r time directory; do
            content=''
            read -r content <"$directory/vol_data.json"
            printf '%s\n' "$time ${directory#"${pod_directory%/*}"} $content"
        done
        begin_fact disk_mounts
        cut -d ' ' -f 2 /proc/self/mounts | grep 'kubernetes\.io[/~]csi/'
    fi
    end_fact
)
