# Decides which of the paths that kubelet, static pods and balancers name go into a secrets archive. They may be
# anywhere, so one that does not fit is left out, and does not fail the archive. Needs the variable `never`: the patterns
# of core/backups/path_rules.py for system files, logs and the like.
matches() ( # PATH PATTERNS
    set -f
    for pattern in $2; do
        # shellcheck disable=SC2254 # it is a pattern
        case $1 in $pattern) exit 0 ;; esac
    done
    exit 1
)
is_listed() { # PATH LINES
    case $line_end$2$line_end in *"$line_end$1$line_end"*) return 0 ;; esac
    return 1
}
line_end='
'
leave_out() { echo "left out: $*" >&2; }

# further_paths PATH [DEPTH]: prints the paths to archive for PATH, and names omitted ones on standard error.
further_paths() (
    depth=$((${2:-0} + 1))
    if matches "$1" "$never"; then exit 0; fi
    if [ "$depth" -gt 12 ] || matches "$1" '*[[:cntrl:]]*'; then
        leave_out "${1%/*} has a loop of links, or a name with a control character"
    elif [ -L "$1" ]; then
        link_and_target "$1"
    elif [ -d "$1" ]; then
        directory_or_entries "$1"
    elif [ -f "$1" ] && [ "$(stat -c %s "$1")" -gt 2097152 ]; then
        leave_out "$1 is larger than 2 MiB"
    elif [ -f "$1" ]; then
        echo "$1"
    fi
)
link_and_target() ( # LINK: a restore accepts a link only together with its target.
    target=$(readlink "$1")
    case $target in /*) ;; *) target=${1%/*}/$target ;; esac
    target=$(realpath -ms "$target")
    saved=
    if [ "$(stat -c %u "$1")" = "$(id -u)" ]; then # Other users must not choose what root saves.
        saved=$(further_paths "$target" "$depth")
    fi
    if is_listed "$target" "$saved"; then
        printf '%s\n' "$1" "$saved"
    else
        leave_out "$1 is a link to $target, which is not saved"
    fi
)
directory_or_entries() ( # DIRECTORY
    if [ "$(find "$1" ! -name '*.log*' | head -n 201 | wc -l)" -gt 200 ] ||
        [ "$(du -sk --apparent-size --exclude='*.log*' "$1" | cut -f 1)" -gt 4096 ]; then
        leave_out "$1 has more than 200 files or 4 MiB"
        exit
    fi
    is_whole=yes
    saved=
    for entry in "$1"/* "$1"/.[!.]*; do
        case $entry in *.kr-*) continue ;; esac
        [ -e "$entry" ] || [ -L "$entry" ] || continue
        paths=$(further_paths "$entry" "$depth")
        is_listed "$entry" "$paths" || is_whole=no
        saved=$saved$line_end$paths
    done
    if [ "$is_whole" = yes ]; then echo "$1"; fi
    printf '%s\n' "$saved" | sed '/^$/d'
)
