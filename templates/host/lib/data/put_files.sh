# Shared by the steps that install a master's files from an archive, and by the steps that undo them.
saved_path() { # PATH RUN: prints where that run saves the old file. kubelet and systemd skip names that start with a dot.
    echo "${1%/*}/.kr-$2.${1##*/}" # DIRECTORY/.kr-RUN.NAME
}
path_exists() { [ -e "$1" ] || [ -L "$1" ]; }
is_directory() { [ -d "$1" ] && [ ! -L "$1" ]; }
content_of() { # PATH: prints a line that identifies the content.
    if [ -L "$1" ]; then
        echo "link $(readlink "$1")"
    elif [ -f "$1" ]; then
        sha256sum <"$1"
    else
        echo folder
    fi
}
is_same() { # PATH OTHER: succeeds if both are directories, or if type, mode, owner and content are equal.
    if is_directory "$1" && is_directory "$2"; then return 0; fi
    path_exists "$2" || return 1
    [ "$(stat -c '%F %a %u %g' "$1")" = "$(stat -c '%F %a %u %g' "$2")" ] || return 1
    [ "$(content_of "$1")" = "$(content_of "$2")" ]
}
refuse_if_units_run() { # UNIT...: a running unit would start the control plane on an incomplete set of files.
    for unit; do
        active_state=$(systemctl show --property=ActiveState -- "$unit" 2>/dev/null)
        case $active_state in
        *=active | *=activating | *=reloading) refuse "$unit is ${active_state#*=}: stop it first" ;;
        esac
    done
}
destination() { # PATH: prints where the file goes. The manifests in WAITING go to ASIDE, out of kubelet's sight.
    case " ${waiting-} " in
    *" $1 "*) echo "${aside-}/${1##*/}" ;;
    *) echo "$1" ;;
    esac
}
