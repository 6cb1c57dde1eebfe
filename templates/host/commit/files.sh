# Installs a master's files from a backup archive, each with a rename. An existing file is kept under a name that
# contains the run's id.
# values: from units [relabel] [aside] [waiting] paths...
#   from              the directory with the archive's files
#   relabel           not empty if the archive has no SELinux labels, so that the policy must provide them
#   units             the units that start the control plane, separated by spaces
#   aside, waiting    in a restore, the directory in which manifests wait, and their paths, separated by spaces
#   paths             the paths to install; each directory comes before its contents
#   STATE/RUN/placed  the record for an undo. Before a path changes, it gets a line KIND CONTENT_ID PATH, where KIND is
#                     `old` (replaces a file), `new` or `folder`
{% include "host/lib/run/act.sh" %}
{% include "host/lib/data/put_files.sh" %}
refuse_if_units_run $units
if [ -n "$aside" ]; then refuse_unless_held; fi
placed=$STATE/$RUN/placed
has_selinux() { [ -e /sys/fs/selinux/enforce ]; }
record() { # KIND PATH
    printf '%s\t%s\t%s\n' "$1" "$(content_of "$from$2")" "$2" >>"$placed" && sync "$placed"
}
install_directory() { # PATH
    part=$(saved_path "$1" "$RUN").part
    record folder "$1" || return 1
    rm -rf "$part" || return 1
    mkdir "$part" || return 1
    chown --reference="$from$1" "$part" || return 1
    chmod --reference="$from$1" "$part" || return 1
    if has_selinux; then chcon --reference="$from$1" "$part" || return 1; fi
    mv -T "$part" "$1"
}
install_file() { # PATH DESTINATION
    saved=$(saved_path "$1" "$RUN")
    part=$saved.part
    if path_exists "$saved"; then # An interrupted attempt has already recorded and saved the old file.
        kind=saved
    elif path_exists "$2"; then
        kind=old
    else
        kind=new
    fi
    if [ "$kind" != saved ]; then record "$kind" "$1" || return 1; fi
    rm -rf "$part" || return 1
    cp -a "$from$1" "$part" || return 1
    sync "${1%/*}" || return 1
    if [ "$kind" = old ]; then mv -T "$2" "$saved" || return 1; fi
    mv -T "$part" "$2" && sync "${2%/*}"
}
for path; do
    target=$(destination "$path")
    if is_same "$from$path" "$target"; then continue; fi
    # Parent directories are not in the archive, and etcd's user must be able to traverse them.
    (umask 022 && mkdir -p "${path%/*}") || exit 1
    if [ "$target" != "$path" ] && [ ! -d "$aside" ]; then mkdir -m 700 "$aside" || exit 1; fi
    if is_directory "$from$path"; then
        install_directory "$path" || exit 1
    else
        install_file "$path" "$target" || exit 1
    fi
    if [ -n "$relabel" ] && has_selinux; then restorecon "$target" || exit 1; fi
done
sync
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
