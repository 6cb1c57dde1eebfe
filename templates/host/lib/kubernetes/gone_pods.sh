# Tells which pods kubelet has finished with. Needs pods.sh, and a call of find_pod_directory. Mounts are only looked up
# in the kernel's table, because any access to a dead NFS mount would hang.

# The table is read twice, because an older kernel can skip a line while another one is being removed.
mount_points() { cat /proc/self/mounts /proc/self/mounts | cut -d ' ' -f 2 | sort -u; }

# present_pods: prints the pods that have a container, a mount or logs. kubelet's directories would not do: it cannot
# remove some of them, which then stay for years.
present_pods() {
    {
        running_pods
        mount_points | sed -nE 's#.*/pods/([0-9a-f-]{36})/volume.*#\1#p'
        for directory in /var/log/pods/*_*_*; do echo "${directory##*_}"; done
    } | without_static_pods
}
# volume_words: for each pod's mount on standard input, prints the words by which the volume's staging path may be named.
# For CSI that is its name, or in later versions the sha256 of its handle (pkg/volume/csi, makeDeviceMountPath).
volume_words() {
    while read -r mount; do
        case $mount in
        *~configmap/* | *~downward-api/* | *~empty-dir/* | *~projected/* | *~secret/* | */volumeDevices/staging/*) ;;
        */pods/*/volumes/*~csi/*/mount)
            volume=${mount%/mount}
            echo "${volume##*/}"
            handle=$(sed -n 's/.*"volumeHandle":"\([^"]*\)".*/\1/p' "$volume/vol_data.json" 2>/dev/null)
            printf %s "$handle" | sha256sum | cut -d ' ' -f 1
            ;;
        */pods/*/volumes/*) echo "${mount##*/}" ;;
        */plugins/*/volumeDevices/*) # A block device: NAME/POD_UID, NAME/dev/POD_UID or publish/NAME/POD_UID
            volume=${mount%/*}
            volume=${volume%/dev}
            echo "${volume##*/}"
            ;;
        esac
    done
}
is_staged() { # WORD: succeeds if that volume is still mounted for the host, although no pod uses it.
    echo "$mounts" | sed -n 's#.*/plugins\(/.*\)#\1/#p' | grep -qF "/$1/" || return 1
    ! echo "$mounts" | volume_words | grep -qxF "$1"
}
# has_kubelet_restarted STEPS_DIRECTORY: succeeds if the run has stopped this host's kubelet. The next kubelet knows only
# the restored pods, and may never remove the directory of another one.
has_kubelet_restarted() {
    [ -n "$1" ] || return 1
    for marker in "${1%/*}/kubelet.stopped" "$1"/start.lift/*/started "$1"/api.lift/*/started; do
        if [ -e "$marker" ]; then return 0; fi
    done
    return 1
}
# gone_pods STEPS_DIRECTORY ITEM...: prints the items, each UID or UID=WORD,WORD, whose pod has no directory, mount or
# process left, and whose volumes with those words are not staged.
gone_pods() (
    is_restarted=no
    if has_kubelet_restarted "$1"; then is_restarted=yes; fi
    shift
    has_looked=no
    for item; do
        uid=${item%%=*}
        # kubelet removes the directory last, so most polls end here.
        if [ "$is_restarted" = no ] && [ -d "$pod_directory/$uid" ]; then continue; fi
        if [ "$has_looked" = no ]; then
            has_looked=yes
            mounts=$(mount_points)
            cgroups=$(grep -s kubepods /proc/[0-9]*/cgroup | tr _ - | grep -oE 'pod[0-9a-f-]{36}' | sort -u)
        fi
        case $cgroups in *"pod$uid"*) continue ;; esac
        case $mounts in *"/$uid"*) continue ;; esac
        for word in $(echo "${item#"$uid"}" | tr '=,' '  '); do
            if is_staged "$word"; then continue 2; fi
        done
        echo "$item"
    done
)
remaining_pods() { # STEPS_DIRECTORY ITEMS: prints the items that are not gone. Both have one on each line.
    echo "$2" | except_pods "$(gone_pods "$1" $2)"
}
