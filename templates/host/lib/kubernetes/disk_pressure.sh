# Under disk pressure, a new kubelet rejects every running pod that is not critical. The Node's condition cannot show
# that, because a restore reverts it. So this compares the disks with kubelet's thresholds.
{% include "host/lib/kubernetes/kubelet_settings.sh" %}
eviction_thresholds() ( # Prints lines such as `nodefs.available 10%`.
    text="$settings $(kubelet_configuration)"
    case $text in
    *evictionHard* | *eviction-hard*) ;;
    *) text="$text nodefs.available<10% nodefs.inodesFree<5% imagefs.available<15% imagefs.inodesFree<5%" ;;
    esac
    echo "$text" | grep -oE '(node|image)fs\.(available|inodesFree) *[:<] *[0-9.]+[%a-zA-Z]*' | tr ':<' '  '
)
is_below() { # THRESHOLD UNIT: reads the output of `df -P`, whose numbers count that unit.
    awk -v threshold="$1" -v unit="$2" 'NR == 2 && $2 > 0 {
        suffix = threshold
        sub(/^[0-9.]+/, "", suffix)
        least = threshold / unit
        base = suffix ~ /i$/ ? 1024 : 1000
        if (suffix ~ /^[kKMGT]i?$/) {
            for (power = index("KMGT", toupper(substr(suffix, 1, 1))); power > 0; power--) least *= base
        }
        if (suffix == "%") least = threshold * $2 / 100
        is_below = $4 < least
    } END { exit !is_below }'
}
full_disks() { # Prints each directory whose disk is past a threshold. Call read_kubelet_flags first.
    eviction_thresholds | while read -r signal threshold; do
        case $signal in
        nodefs.*) directory=$root_dir ;;
        *) directory=$(image_store) ;;
        esac
        case $signal in
        *.available) df -P -k "$directory" | is_below "$threshold" 1024 ;;
        *) df -P -i "$directory" | is_below "$threshold" 1 ;;
        esac 2>/dev/null && echo "$directory"
    done
}
has_disk_pressure() (
    settings=$(running_kubelet | tr '\n' ' ')
    kubelet_flags | {
        read_kubelet_flags
        [ -n "$(full_disks)" ]
    }
)
