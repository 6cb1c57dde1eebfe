# mirrored_images [FILE...]: prints NAME:VERSION for the API servers and members whose mirror pods are in this data of
# etcd. A pod's first image stands between its annotations and its scheduler's name. An image anywhere else proves
# nothing: a Node lists images that were only pulled, and any workload may run an etcd.
# Also prints replaced/NAME:VERSION if the same pod has another image later in the data.
mirrored_images() (
    export LC_ALL=C
    image='(kube-apiserver|hyperkube|etcd)(-amd64|-arm64)?:v?[0-9]+\.[0-9]+\.[0-9]+'
    binary_matches "/pods/kube-system/[a-z0-9.-]+|config\.mirror|default-scheduler|$image" "$@" 2>/dev/null | awk '
        /^\/pods/ { pod = $0 }
        /:/ && previous == "config.mirror" {
            print
            if (pod && images[pod] && images[pod] != $0) print "replaced/" images[pod]
            images[pod] = $0
            pod = ""
        }
        { previous = $0 }' | sort -u | head -n 100
)
binary_matches() ( # PATTERN [FILE...]: prints each match on a line.
    pattern=$1
    shift
    case $(grep --version) in
    *GNU*) grep -zahoE "$pattern" "$@" | tr '\000' '\n' ;; # This skips a segment's preallocated zeros quickly.
    *) cat "$@" | tr -d '\000' | grep -aoE "$pattern" ;; # BusyBox's grep stops reading a line at a zero byte.
    esac
)
