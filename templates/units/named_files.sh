# Part of secrets.sh: finds the files that flags name today, because a flag may be edited under a running schedule.
flag_values() { # FILE: prints the paths that its flags name as input, by the rule of core/hosts/flags.py.
    grep -Iv '^ *#' "$1" | tr '\n' ' ' |
        grep -oE -e "--[a-z0-9-]*({{ input_flags }})[-=\"', ]+/[A-Za-z0-9_.@+/-]+" | sed 's,^[^/]*,,'
}
manifest_paths() { # KEY FILE
    grep -oE "\b$1\"?: *[\"']?/[A-Za-z0-9_.@+/-]+" "$2" | sed 's,^[^/]*,,; s,/$,,'
}
places_on_host() ( # PATH FILE: a pod may mount one of the host's directories under another name.
    echo "$1"
    [ ! -e "$1" ] || exit 0
    for mount in $(manifest_paths mountPath "$2"); do
        case $1 in
        "$mount" | "$mount"/*) manifest_paths path "$2" | sed "s,\$,${1#"$mount"}," ;;
        esac
    done
)
named_files() { # Reads the paths of manifests, units and the like. Some of the printed paths may not exist.
    xargs -r -d '\n' grep -Ils -e '--[a-z]' | while read -r file; do
        [ "$(stat -L -c %u "$file")" = "$(stat -c %u "$0")" ] || continue # Other users must not choose what root saves.
        for value in $(flag_values "$file"); do
            places_on_host "$value" "$file"
        done
    done | xargs -r realpath -ms | sort -u
}
with_cluster_directories() { # Keeps the files that exist. Their neighbours may be named by them, and not by a flag.
    while read -r file; do
        [ -f "$file" ] || continue
        case ${file%/*} in
        /etc/*kube* | /etc/*etcd*) echo "${file%/*}" ;;
        *) echo "$file" ;;
        esac
    done
}
