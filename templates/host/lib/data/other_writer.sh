{% include "host/lib/run/is_trusted.sh" %}
# other_writer FILE...: succeeds if anyone but root, etcd's user or the login user could have written one of these files,
# and then prints who. Whoever writes a snapshot or a WAL controls the cluster that is restored from it.
# etcd's user is the user `etcd`, ETCD_UID, or the owner of DATA. The paths are absolute.
other_writer() (
    # shellcheck disable=SC2317,SC2329 # untrusted_parts calls it, for PART
    is_protected() { # UID GID MODE
        case $3 in
        l* | d????????[tT]) ;;
        ????????w*) return 1 ;;
        ?????w*) if has_acl "$part" || ! is_group_of_writers "$2"; then return 1; fi ;;
        esac
        is_writer "$1"
    }
    for file; do
        if [ ! -e "$file" ] || is_only_roots "$file"; then continue; fi
        owners=$(stat -L -c %u /proc/self "${data-}" 2>/dev/null | tr '\n' ' ')
        writers="0 $owners ${SUDO_UID-} ${etcd_uid-} $(id -u etcd 2>/dev/null)"
        if parts=$(untrusted_parts "$file"); then continue; fi
        first=$(printf '%s\n' "$parts" | head -n 1)
        stat -L -c 'owner %U (uid %u), mode %a' "$file" | tr -d '\n'
        if [ "$first" != "$file" ]; then stat -c '; %n has owner %U (uid %u), mode %a' "$first"; fi
        exit 0
    done
    exit 1
)
is_only_roots() { # FILE: decides the usual case with one process.
    while [ -n "${1%/*}" ] && [ "${1%/*}" != "$1" ]; do set -- "${1%/*}" "$@"; done
    [ -z "$(find "$@" -prune \( ! -user 0 -o -perm -020 -o -perm -002 \) -print 2>&1)" ]
}
is_writer() { # UID
    case " $writers " in *" ${1:-none} "*) return 0 ;; esac
    return 1
}
has_acl() { # PATH: with an ACL, the group's bits stand for further users.
    case $(ls -ld "$1") in ??????????+*) return 0 ;; esac
    return 1
}
is_group_of_writers() ( # GID: many systems give each user a group, and a umask that lets it write.
    if [ "$1" = 0 ]; then exit 0; fi
    entry=$(getent group "$1") || exit 1
    for user in $(echo "${entry##*:}" | tr , ' ') $(getent passwd | awk -F : -v gid="$1" '$4 == gid { print $1 }'); do
        is_writer "$(id -u "$user")" || exit 1
    done
)
# passes_over PATH FILE...: if one of the files has another writer, succeeds and prints `PATH<TAB>WHO`.
passes_over() (
    path=$1
    shift
    writer=$(other_writer "$@") && printf '%s\t%s\n' "$path" "$writer"
)
