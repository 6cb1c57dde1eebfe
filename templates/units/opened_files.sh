# Part of secrets.sh: finds what static pods mount and what configuration files name today, as distros/rebuild/host_needs.py does.
#   further    what the laptop took for configuration when it installed this script
#   unsaved    the mounts that it took for something else
#   manifests  kubelet's directory
setting_keys='{{ file_keys }}|--config-dir|--resolv-conf|EnvironmentFile'
without_comments() { sed -E 's/(^|[[:space:]])#.*//' "$1"; }
host_paths() { # MANIFEST: prints the path of each hostPath volume, in YAML or JSON.
    without_comments "$1" | grep -oE "hostPath|\bpath\"?: *[\"']?/[^\"',}]*" |
        sed -n '/^hostPath$/ { n; s,^[^/]*,,; s, *$,,; p; }' | xargs -r -d '\n' realpath -ms
}
sub_paths() { # MANIFEST
    without_comments "$1" | grep -oE "\bsubPath\"?: *[\"']?[A-Za-z0-9_.@+/-]+" | sed "s/.*[ :\"']//"
}
mounts() {
    for manifest in "$manifests"/*; do
        [ -f "$manifest" ] || continue
        host_paths "$manifest" | while read -r path; do
            echo "$path"
            for name in $(sub_paths "$manifest"); do
                if [ -e "$path/$name" ]; then echo "$path/$name"; fi
            done
        done
    done
}
mounted_configuration() {
    mounts | sort -u | while read -r path; do
        if matches "$path" "$never" || is_listed "$path" "$unsaved"; then continue; fi
        if [ ! -e "$path" ]; then
            leave_out "$path is mounted by a static pod, but does not exist"
        elif [ ! -d "$path" ] || matches "$path" "$configuration" || is_listed "$path" "$further"; then
            echo "$path"
        else
            leave_out "$path is a new mount, which may be data: repeat \`backup schedule\`"
        fi
    done
}
setting_values() ( # FILE: prints the paths that its settings name.
    keys=$setting_keys
    if grep -q AdmissionConfiguration "$1"; then keys="$keys|path"; fi
    without_comments "$1" | grep -aoE -e "(^|[^A-Za-z-])($keys)[\"']?[[:blank:]:=]+[\"']?[A-Za-z0-9_.@+/-]+" |
        sed "s/.*[[:blank:]:=\"']//; s,^-/,/,"
)
named_in_settings() { # Reads the paths of saved files. A pod's file may name a path as the pod sees it.
    xargs -r -d '\n' grep -IlsE -e "$setting_keys|AdmissionConfiguration" | while read -r file; do
        case $file in "$manifests"/*) continue ;; esac
        [ "$(stat -L -c %u "$file")" = "$(stat -c %u "$0")" ] || continue
        for value in $(setting_values "$file"); do
            case $value in /*) ;; *) value=${file%/*}/$value ;; esac
            if [ ! -e "$value" ] && grep -q KubeletConfiguration "$file" && ! matches "$value" "$never"; then
                leave_out "$value is named in $file, but does not exist"
            fi
            echo "$value"
            [ ! -e "$value" ] || continue
            for manifest in "$manifests"/*; do
                if [ -f "$manifest" ]; then places_on_host "$value" "$manifest"; fi
            done
        done
    done | xargs -r realpath -ms
}
with_further_paths() ( # Reads paths, and prints $roots with what to archive of them. No printed path is below another.
    sort -u | while read -r path; do
        [ -n "$path" ] || continue
        is_below_roots "$path" || further_paths "$path"
    done >"$memory/further"
    roots=$(printf '%s\n' "$roots" | sort -u - "$memory/further")
    printf '%s\n' "$roots" | while read -r path; do
        is_below_roots "${path%/*}" || echo "$path"
    done
)
add_opened_files() { # Extends `roots`, and names omitted files on standard error.
    roots=$({ printf '%s\n' "$further" && mounted_configuration; } | with_further_paths)
    for _ in 1 2 3; do # An admission configuration names a file, which names a kubeconfig, which names a key.
        before=$roots
        listed=$(list_files 2>/dev/null)
        roots=$({ echo "$listed" | named_files && echo "$listed" | named_in_settings; } | with_further_paths)
        [ "$roots" != "$before" ] || break
    done
}
