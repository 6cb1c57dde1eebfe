# Writes files of the archive to their places, each by a rename. What was there gets a name with the run's id.
# values: from units [relabel] paths...
#   from              the folder with the archive's files
#   relabel           SELinux's policy gives the labels: the archive has none
#   units             those that start the control plane, separated by blanks
#   paths             folders before what is in them
#   STATE/RUN/placed  a line for each path, written first: `old`, `new` or `folder`, its content, its path
{% include "host/lib/act.sh" %}
{% include "host/lib/put_files.sh" %}
refuse_if_units_run $units
placed=$STATE/$RUN/placed
noted() { printf '%s\t%s\t%s\n' "$1" "$(content_of "$from$2")" "$2" >>"$placed" && sync "$placed"; }
folder() { # PATH
    part=$(old_of "$1" "$RUN").part
    noted folder "$1" && rm -rf "$part" && mkdir "$part" && chown --reference="$from$1" "$part" &&
        chmod --reference="$from$1" "$part" &&
        { [ ! -e /sys/fs/selinux/enforce ] || chcon --reference="$from$1" "$part"; } && mv -T "$part" "$1"
}
file() { # PATH
    part=$(old_of "$1" "$RUN").part old=$(old_of "$1" "$RUN") was=new
    ! is_there "$1" || was=old
    # If an attempt that died has set the old file aside, what is there now is not the old one.
    is_there "$old" && was=aside || noted "$was" "$1" || return 1
    rm -rf "$part" && cp -a "$from$1" "$part" && sync "${1%/*}" || return 1
    [ "$was" != old ] || mv -T "$1" "$old" || return 1
    mv -T "$part" "$1" && sync "${1%/*}"
}
for path; do
    ! is_same "$from$path" "$path" || continue
    (umask 022 && mkdir -p "${path%/*}") || exit 1 # not in the archive: etcd's user must get through them
    if [ -d "$from$path" ] && [ ! -L "$from$path" ]; then folder "$path"; else file "$path"; fi || exit 1
    [ -z "$relabel" ] || [ ! -e /sys/fs/selinux/enforce ] || restorecon "$path" || exit 1
done
sync
[ ! -d /run/systemd/system ] || systemctl daemon-reload
