# Which images the container runtimes of this host have.
# find_images HUNG: must be called first. Only a runtime that is up is asked, because a question would start it, and none
# of those in HUNG, because each question would wait. containerd lists all its images as fast as it says whether it has one.
# If RUNTIME names the one that kubelet uses, no other counts.
find_images() {
    runtimes='' silent=$1
    set -- docker containerd crio
    for state in $(systemctl is-active docker.service containerd.service crio.service 2>/dev/null); do
        if [ "${runtime:-$1}" = "$1" ]; then
            case $state/$silent in */*"$1"*) ;; active/*) runtimes="$runtimes $1" ;; esac
        fi
        shift
    done
    case $runtimes in *containerd*) images=$(timeout 5 ctr --namespace k8s.io images ls --quiet 2>/dev/null) || images=unknown ;; esac
}
has_image() { # NAME...: whether a runtime has it under one of these names; 2 if one that may have it does not say
    found=1
    [ -n "$runtimes" ] && [ -z "$silent" ] || found=2
    for asked in $runtimes; do
        "in_$asked" "$@"
        case $? in 0) return 0 ;; 1) ;; *) found=2 ;; esac
    done
    return "$found"
}
in_docker() { timeout 5 docker image inspect "$1" >/dev/null 2>&1; }
in_containerd() {
    [ "$images" != unknown ] || return 2
    for name; do
        case "
$images
" in *"
$name
"*) return 0 ;; esac
    done
    return 1
}
in_crio() { timeout 5 crictl -r unix:///run/crio/crio.sock inspecti -q "$1" >/dev/null 2>&1; }
