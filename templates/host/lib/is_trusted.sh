# open_parts PATH: succeeds if nobody but root, or who runs this, can change it or put another one in its place. Else it
# prints each folder, link or file on the way that allows it. Only such a program runs as root, and only into such a folder
# root writes. It walks as the kernel does: whoever can change a link decides where it leads. A path in a container begins
# with /proc/PID/root, and has no links: they would lead out of it.
open_parts() (
    root='' rest=$1 at='' links=0 code=0
    open() { printf '%s\n' "$1" && code=1; }
    case $1 in
    /proc/*/root/*) root=${1%%/root/*}/root rest=${1#*/root/} ;;
    /*) ;;
    '') exit 1 ;;
    *) rest=$PWD/$1 ;;
    esac
    me=$(stat -L -c %u:%g /proc/self)
    while [ -n "$rest" ]; do
        name=${rest%%/*}
        rest=${rest#"$name"} && rest=${rest#/}
        case $name in
        '' | .) continue ;;
        ..) [ -z "$root" ] && at=${at%/*} && continue || exit 1 ;;
        esac
        part=$root$at/$name
        found=$(stat -c '%u %g %A' -- "$part") || { open "$part"; break; }
        set -- $found
        case $3 in
        l* | d????????[tT]) ;; # sticky: what is in it can only be replaced by its owner
        ????????w*) false ;;
        ?????w*) [ "$2" = 0 ] || [ "$2" = "${me#*:}" ] || is_empty "$2" ;;
        esac && { [ "$1" = 0 ] || [ "$1" = "${me%:*}" ]; } || open "$part"
        case $3 in l*) ;; *) at=$at/$name && continue ;; esac
        [ -z "$root" ] && [ "$((links += 1))" -le 40 ] && to=$(readlink -- "$part") || { open "$part"; break; }
        case $to in /*) at= ;; esac
        rest=$to/$rest
    done
    exit "$code"
)
is_empty() { # GID: of a group. Debian's /usr/local belongs to the group staff, which has no members.
    members=$(getent group "$1") && [ -z "${members##*:}" ] && ! getent passwd | cut -d : -f 4 | grep -qxF "$1"
}
is_trusted() { open_parts "$1" >/dev/null; }
may_run() { # PROGRAM: says why not
    [ -e "$1" ] || { echo "$1 does not exist" && return 1; }
    is_trusted "$1" || { echo "others than root can change $1: it does not run as root" && return 1; }
}
open_folders() ( # FOLDER: as open_parts, for what is there of the path
    near=$1
    while [ ! -e "$near" ] && [ ! -L "$near" ]; do near=${near%/*} near=${near:-/}; done
    open_parts "$near" || exit 1
    [ ! -k "$1" ] || { printf '%s\n' "$1" && exit 1; } # what is sticky is for everybody
)
is_private() { # FOLDER: whether only root can write to it; says why not
    open_folders "$1" >/dev/null || { echo "others than root can write to $1" && return 1; }
}
