# Looks up images in this host's container runtimes.

# find_images HUNG: chooses the runtimes that has_image queries, and must be called first. It skips runtimes that are
# down, because a query would start them. It also skips those listed in HUNG, because every query would time out. If
# the global variable `runtime` is set, only that runtime is queried.
find_images() {
    runtimes='' hung_runtimes=$1
    set -- docker containerd crio # In the loop, $1 is the runtime that `state` belongs to.
    for state in $(systemctl is-active docker.service containerd.service crio.service 2>/dev/null); do
        if [ "$state" = active ] && [ "${runtime:-$1}" = "$1" ]; then
            case $hung_runtimes in *"$1"*) ;; *) runtimes="$runtimes $1" ;; esac
        fi
        shift
    done
    case $runtimes in # List containerd's images once, because that is as fast as a single lookup.
    *containerd*) images=$(timeout 5 ctr --namespace k8s.io images ls --quiet 2>/dev/null) || images=unknown ;;
    esac
}
has_image() { # NAME...: returns 0 if a runtime has the image under one of these names, 1 if none has, and 2 if unknown.
    has_image_in "$runtimes" "$@"
}
can_copy_from_image() { has_image_in "${runtimes% crio}" "$@"; } # NAME...: nothing can be copied out of CRI-O's images.
has_image_in() { # RUNTIMES NAME...
    asked_runtimes=$1 verdict=1
    shift
    if [ -z "$asked_runtimes" ] || [ -n "$hung_runtimes" ]; then verdict=2; fi
    for candidate in $asked_runtimes; do
        "${candidate}_has_image" "$@"
        case $? in
        0) return 0 ;;
        1) ;;
        *) verdict=2 ;;
        esac
    done
    return "$verdict"
}
# Docker and CRI-O complete a short name themselves, so they need only the first name.
docker_has_image() { inspect_image docker image inspect "$1"; }
crio_has_image() { inspect_image crictl -r unix:///run/crio/crio.sock inspecti -q "$1"; }
inspect_image() { # COMMAND...: both clients exit with 1 for every error, so only the text shows that an image is missing.
    if inspect_error=$(exec timeout 5 "$@" 2>&1 >/dev/null); then return 0; fi
    case $inspect_error in *[Nn]'o such image'*) return 1 ;; esac
    return 2
}
containerd_has_image() {
    if [ "$images" = unknown ]; then return 2; fi
    newline='
'
    for name; do
        case $newline$images$newline in *"$newline$name$newline"*) return 0 ;; esac # NAME is a whole line of the list.
    done
    return 1
}
