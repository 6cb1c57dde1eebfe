{% include "host/lib/data/hung_mounts.sh" %}
{% include "host/lib/data/other_writer.sh" %}
# static_pod_facts: reports the manifests in MANIFESTS, and those that an unfinished restore has moved to
# MANIFESTS.kr-RUN. kubelet runs every file, or link to a file, whose name does not start with a dot. The first line of
# each fact is the path.
static_pod_facts() {
    number=0 unread=
    for file in "$manifests"/* "$manifests".kr-*/*; do
        [ -f "$file" ] || continue
        number=$((number + 1))
        if [ "$number" -le 100 ] && [ "$(wc -c <"$file")" -le 100000 ]; then
            fact "static_pod_$number" print_with_path "$file"
            pod_configs "$file"
        else
            unread="$unread$file
"
        fi
    done
    fact unread_pods printf %s "$unread"
    fact control_plane_traces control_plane_traces
    if [ "$(grep -slE 'data-dir|ETCD_DATA_DIR' "$manifests"/* | wc -l)" -gt 1 ]; then fact open_data open_data; fi
    for component in etcd kube-apiserver kube-controller-manager kube-scheduler; do
        if ! has_manifest "$component"; then
            moved_pod_facts
            break
        fi
    done
}
# control_plane_traces: prints the files that only a control plane has. admin.conf is none of them: people copy it to workers.
control_plane_traces() (
    parent=${manifests%/*}
    if [ -z "$(ls -A "$parent" 2>/dev/null)" ]; then echo "$parent"; fi # Wiped: a worker has kubelet.conf there.
    for file in "$parent"/controller-manager.conf "$parent"/scheduler.conf "$parent"/pki/apiserver.* \
        "$parent"/ssl/apiserver.* "$manifests"/kube-apiserver*; do
        if [ -e "$file" ]; then echo "$file"; fi
    done
)
open_data() { # Prints the data directories in the manifests whose database a running etcd has locked.
    grep -shoE '/[A-Za-z0-9_./@:+-]+' "$manifests"/* | sort -u | head -n 300 | while read -r path; do
        for database in "${path%/}"/member/snap/db "${path%/}"/*/member/snap/db; do
            if [ -f "$database" ] && ! flock -n "$database" true; then echo "${database%/member/snap/db}"; fi
        done
    done
}
has_manifest() { # COMPONENT
    for file in "$manifests/$1"* "$manifests".kr-*/"$1"*; do
        if [ -f "$file" ]; then return 0; fi
    done
    return 1
}
# moved_pod_facts: reports the manifests that somebody may have moved away: first those in a directory beside MANIFESTS,
# then the most recently moved. Without the cluster's CA, they remain from before a reset. Only root may have written them.
moved_pod_facts() (
    parent=${manifests%/*}
    [ -e "$parent/pki/ca.crt" ] || [ -e "$parent/ssl/ca.crt" ] || exit 0
    set -- "$parent" /root /tmp /var/tmp /opt
    hung=$(hung_paths 2 "$@" /home)
    if [ -n "$(paths_around "$hung" /home)" ]; then set -- "$@" /home/*; fi
    starts=$(paths_around "$hung" "$@")
    found=$({
        root_files "$manifests"?* -maxdepth 1
        IFS=$newline
        set -f
        # shellcheck disable=SC2086 # one path per line
        root_files $starts -xdev -maxdepth 2 \( -name 'etcd*' -o -name 'kube-*' \)
    } | only_manifests)
    along=$(for file in $found; do moved_with "$file"; done | sort -u | only_manifests)
    fact moved_along echo "$along"
    number=0
    for file in $(printf '%s\n' "$found" "$along" | awk '!seen[$0]++'); do
        number=$((number + 1))
        if grep -qE '^kind: *Pod' "$file" && ! other_writer "$file" >/dev/null; then
            fact "moved_pod_$number" print_with_path "$file"
        fi
    done
)
only_manifests() { grep -E '\.(yaml|yml|manifest)[^/]*$' | grep -vF -e "$manifests/" -e .kr- -e .unused- | head -n 30; }
# moved_with MANIFEST: prints the files beside a component's manifest that were moved within five minutes of it.
# A move sets only a file's ctime, whereas a write sets its mtime too.
moved_with() (
    case ${1##*/} in etcd.* | kube-apiserver.* | kube-controller-manager.* | kube-scheduler.*) ;; *) exit 0 ;; esac
    moved_s=$(stat -c %Z "$1")
    root_files "${1%/*}" -maxdepth 1 | only_manifests | xargs -r stat -c '%Z|%z|%y|%n' |
        awk -F '|' -v at="$moved_s" '$2 != $3 && $1 > at - 300 && $1 < at + 300 { print $4 }'
)
root_files() { # FIND_ARGUMENT...
    timeout 5 find "$@" -type f -user 0 ! -perm -002 ! -path '*[!A-Za-z0-9_./:+-]*' -size -100k \
        -exec stat -c '%Z %n' {} + 2>/dev/null | sort -rn | cut -d ' ' -f 2
}
print_with_path() { echo "$1" && cat "$1"; }
# pod_configs MANIFEST: reports the files on this host that may be the --config-file of the pod's etcd. The laptop knows the
# pod's mounts and picks one. Only files that contain etcd settings are printed.
pod_configs() {
    grep -qE 'config-file|ETCD_CONFIG_FILE' "$1" || return 0
    count=0
    mounted_files "$1" | sort -u | while read -r config; do
        if [ "$(wc -c <"$config")" -le 100000 ] && grep -qE 'client-urls|peer-urls' "$config"; then
            count=$((count + 1)) id=${number}_$count
            fact "pod_config_$id" print_with_path "$config"
        fi
    done
}
# mounted_files MANIFEST: prints the files on this host that the manifest may refer to. A path in a container is a mount
# point followed by a remainder. So besides each path in the manifest, this tries every trailing part of each path below
# every directory that the manifest mentions.
mounted_files() {
    paths=$(grep -oE '/[A-Za-z0-9_./@+-]+' "$1" | sort -u | head -n 100)
    for directory in $paths; do
        if [ -f "$directory" ]; then echo "$directory"; fi
        [ -d "$directory" ] || continue
        for rest in $paths; do
            while [ "$rest" != "${rest#*/}" ]; do # while `rest` contains a slash
                rest=${rest#*/} # Drop its first component.
                if [ -f "$directory/$rest" ]; then echo "${directory%/}/$rest"; fi
            done
        done
    done
}
# agent_facts UNIT...: reports whether Docker keeps containers running when it stops, and the settings of AGENT, Kublr's
# binary. The last UNIT is the container runtime. It is queried only if active, because a query would start it.
agent_facts() {
    for runtime; do :; done # leaves the last argument in `runtime`
    {
        grep -hs '"live-restore" *: *true' /etc/docker/daemon.json
        systemctl show --property=ExecStart -- "$runtime" 2>/dev/null | grep -oE -e '--live-restore( |$|=[1tT])'
        if [ -z "$hung" ] && systemctl is-active --quiet -- "$runtime" 2>/dev/null; then
            timeout 10 docker info 2>/dev/null | grep 'Live Restore Enabled: true'
        fi
    } | fact live_restore
    [ -e "$agent" ] || return 0
    if ! untrusted=$(untrusted_parts "$agent"); then
        printf '%s\n' "$untrusted" | fact open_to_agent
        return 0
    fi
    seconds=15
    if [ -n "$hung" ]; then seconds=5; fi # The agent may wait for a runtime that has already timed out once.
    timeout "$seconds" "$agent" validate 2>/dev/null | fact kublr_validate
}
# find_seeders: prints the state of each service that may be Kublr's seeder, whose unit name is not documented. A service
# counts if its name, description and command together mention both Kublr and a seeder.
find_seeders() {
    systemctl list-unit-files --no-legend --full '*seed*.service' '*kublr*.service' 2>/dev/null | while read -r unit _; do
        about=$(systemctl show --property=Id,Description,ExecStart -- "$unit" 2>/dev/null)
        case $about in *[Kk]ublr*[Ss]eeder* | *[Ss]eeder*[Kk]ublr*)
            systemctl show --property=Id,LoadState,ActiveState -- "$unit"
            echo
            ;;
        esac
    done
}
