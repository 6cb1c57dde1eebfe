# Describes pods from what the host itself knows. Needs pods.sh, inspect_container.sh and the variable `host_volumes`,
# which has a word NAME=PATH for each PersistentVolume of the type hostPath: kubelet keeps no record of those.

volumes_of() ( # POD_UID: prints `volume NAME` for each volume that kubelet has set up, and that outlives the pod.
    for directory in "$pod_directory/$1"/volumes/*/* "$pod_directory/$1"/volumeDevices/*/*; do
        case ${directory%/*} in
        *'/*') continue ;; # Nothing has matched. `test -e` would hang on a dead NFS mount.
        *~configmap | *~downward-api | *~empty-dir | *~git-repo | *~image | *~projected | *~secret) continue ;;
        *~csi) if grep -qs '"volumeLifecycleMode":"Ephemeral"' "$directory/vol_data.json"; then continue; fi ;;
        esac
        echo "volume ${directory##*/}"
    done
)
# has_identity POD_UID NAME: succeeds if the pod's sandbox has a StatefulSet's label. If no runtime knows the pod, a name
# that ends in a number is enough.
has_identity() (
    label=statefulset.kubernetes.io/pod-name
    case ${2##*-} in '' | *[!0-9]*) exit 1 ;; esac
    for runtime in $runtimes; do
        [ -n "$(list_by_label "$runtime" "$1" io.kubernetes.pod.name "$2")" ] || continue
        sandboxes=$(list_by_label "$runtime" "$1" "$label" "$2") || continue
        [ -n "$sandboxes" ] || exit 1
    done
    exit 0
)
list_by_label() { # RUNTIME POD_UID LABEL VALUE: prints the ids of the pod's sandboxes or containers with that label.
    case $1 in
    docker) ask_runtime docker ps -aq --filter "label=io.kubernetes.pod.uid=$2" --filter "label=$3=$4" ;;
    crio) ask_runtime crio pods -q --label "io.kubernetes.pod.uid=$2" --label "$3=$4" ;;
    containerd) ask_runtime containerd containers list -q "labels.\"io.kubernetes.pod.uid\"==\"$2\",labels.\"$3\"==\"$4\"" ;;
    esac
}
describe_pod() ( # POD_UID
    description=$({
        printf '%s\n' "declared $host_volumes" # As an argument of awk, they could not exceed 128 KiB.
        volumes_of "$1"
        echo "$containers" | grep -F " $1 " | while read -r _ _ _ id; do
            echo "id $id"
            container_settings "$id"
            echo end
        done
    } | join_settings "$(pod_name "$1")")
    name=${description%% *} # NAMESPACE/NAME
    identity=no
    if has_identity "$1" "${name#*/}"; then identity=yes; fi
    echo "$1 $identity $description"
)
join_settings() { # LOGGED_NAME: turns the settings of a pod's containers into the last five words of its description.
    awk -v name="$1" '
        function add_volume(volume) { if (!seen[volume]++) volumes = volumes "," volume }
        function list(items) { return items == "" ? "-" : substr(items, 2) }
        BEGIN { value["grace"] = 30 }
        NR == 1 { count = split(substr($0, length($1) + 1), declared, " "); next }
        { value[$1] = $2 }
        $1 == "volume" { add_volume($2) }
        $1 == "id" { ids = ids "," $2; value["image"] = "" }
        $1 == "end" && value["image"] != "" { images = images "," value["container"] "=" value["image"] }
        $1 == "mount" {
            sub(/\/$/, "", $2)
            # A provisioner names the directory after the volume, which is named after the UID of its PVC.
            if (match($2, /pvc-[0-9a-f-]+/) && RLENGTH >= 40) add_volume(substr($2, RSTART, 40))
            for (i = 1; i <= count; i++) {
                volume = substr(declared[i], 1, index(declared[i], "=") - 1)
                if (declared[i] == volume "=" $2 || index($2, "/volume-subpaths/" volume "/")) add_volume(volume)
            }
        }
        END {
            if (name !~ /^[^ ]+\/[^ ]+$/) name = value["namespace"] "/" value["name"]
            print name, value["grace"], list(volumes), list(ids), list(images)
        }'
}
# describe_pods POD_UID...: prints UID HAS_IDENTITY NAMESPACE/NAME GRACE_S VOLUMES CONTAINER_IDS CONTAINER=IMAGES for each
# pod. Commas separate the items of a list, and `-` is an empty list.
describe_pods() (
    [ $# -gt 0 ] || exit 0
    find_runtimes
    find_pod_directory
    containers=$(containers_of_pods)
    count=0
    for pod; do
        describe_pod "$pod" &
        count=$((count + 1))
        if [ $((count % 8)) = 0 ]; then wait; fi # Each runs the runtime's client, which takes 30 MB.
    done
    wait
)
