# Root runs only trusted binaries, and writes only to trusted directories. A path is trusted if nobody but root or the
# current user can change or replace it.

# untrusted_parts PATH: succeeds if PATH is trusted. Otherwise prints each directory, link or file along the path that
# others can change. It resolves the path as the kernel does, because whoever can change a link decides where it leads.
# A path in a container starts with /proc/PID/root, and may contain no links, because they would lead out of the container.
untrusted_parts() (
    root='' rest=$1 resolved='' links=0 code=0 # `rest` is the part of the path that is still to be resolved.
    report() { printf '%s\n' "$1"; code=1; }
    case $1 in
    /proc/*/root/*) root=${1%%/root/*}/root rest=${1#*/root/} ;; # /proc/PID/root, and the path below it
    /*) ;;
    '') exit 1 ;;
    *) rest=$PWD/$1 ;;
    esac
    me=$(stat -L -c %u:%g /proc/self)
    while [ -n "$rest" ]; do
        name=${rest%%/*} # the first component
        rest=${rest#"$name"} # Remove that component...
        rest=${rest#/} # ...and the slash after it.
        case $name in
        '' | .) continue ;;
        ..)
            [ -z "$root" ] || exit 1
            resolved=${resolved%/*} # Go up one directory.
            continue
            ;;
        esac
        part=$root$resolved/$name
        attributes=$(stat -c '%u %g %A' -- "$part") || { report "$part"; break; }
        is_protected $attributes || report "$part"
        case ${attributes##* } in # the mode, such as drwxr-xr-x
        l*) # Continue with the link's target.
            links=$((links + 1))
            if [ -n "$root" ] || [ "$links" -gt 40 ] || ! target=$(readlink -- "$part"); then
                report "$part"
                break
            fi
            case $target in /*) resolved= ;; esac
            rest=$target/$rest
            ;;
        *) resolved=$resolved/$name ;;
        esac
    done
    exit "$code"
)
# is_protected UID GID MODE: succeeds if only root and `me`, our own UID:GID, can write to a file with these attributes.
is_protected() {
    case $3 in
    l* | d????????[tT]) ;; # A link's mode is irrelevant. In a sticky directory, only an entry's owner can replace it.
    ????????w*) return 1 ;; # writable by everybody
    ?????w*) is_trusted_group "$2" || return 1 ;; # writable by its group
    esac
    [ "$1" = 0 ] || [ "$1" = "${me%:*}" ] # owned by root or by our UID
}
# is_trusted_group GID: succeeds for root's group, our own, and any group without members, such as `staff`, which owns
# Debian's /usr/local.
is_trusted_group() {
    if [ "$1" = 0 ] || [ "$1" = "${me#*:}" ]; then return 0; fi
    group_entry=$(getent group "$1") || return 1
    [ -z "${group_entry##*:}" ] || return 1 # The last field lists the members.
    ! getent passwd | cut -d : -f 4 | grep -qxF "$1" # No user has it as the primary group.
}
is_trusted() { untrusted_parts "$1" >/dev/null; }
may_run() { # BINARY: fails with a message unless it exists and is trusted.
    [ -e "$1" ] || { echo "$1 does not exist"; return 1; }
    is_trusted "$1" || { echo "others than root can change $1: it does not run as root"; return 1; }
}
untrusted_directories() ( # DIRECTORY: like untrusted_parts, for a directory that may not exist yet.
    nearest=$1 # becomes the closest ancestor that exists
    while [ ! -e "$nearest" ] && [ ! -L "$nearest" ]; do
        nearest=${nearest%/*}
        nearest=${nearest:-/}
    done
    untrusted_parts "$nearest" || exit 1
    if [ -k "$1" ]; then # A sticky directory is meant to be shared.
        printf '%s\n' "$1"
        exit 1
    fi
)
is_private() { # DIRECTORY: fails with a message unless only root can write to it.
    untrusted_directories "$1" >/dev/null || { echo "others than root can write to $1"; return 1; }
}
