# mirrored_images [FILE...]: prints NAME:VERSION for the API servers and members whose mirror pods are in this data of
# etcd. A pod's first image stands between its annotations and its scheduler's name. An image anywhere else proves
# nothing: a Node lists images that were only pulled, and any workload may run an etcd.
mirrored_images() (
    export LC_ALL=C
    image='(kube-apiserver|hyperkube|etcd)(-amd64|-arm64)?:v?[0-9]+\.[0-9]+\.[0-9]+'
    # BusyBox's grep stops reading a line at a zero byte.
    cat "$@" 2>/dev/null | tr -d '\000' | grep -aoE "config\.mirror|default-scheduler|$image" |
        grep -A 1 -x 'config\.mirror' | grep : | sort -u | head -n 100
)
