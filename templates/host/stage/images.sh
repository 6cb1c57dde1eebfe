# Pulls the images of the static pods and of their sandboxes, which a new machine lacks.
# values: runtime images...
pull() { # IMAGE
    case $runtime in
    crio | cri-o) crictl -r unix:///run/crio/crio.sock pull "$1" ;;
    containerd)
        if command -v crictl >/dev/null; then # Unlike ctr, it uses the mirrors and credentials that kubelet would.
            crictl -r unix:///run/containerd/containerd.sock pull "$1"
        else
            ctr --namespace k8s.io images pull "$1" >/dev/null
        fi
        ;;
    *) docker pull "$1" ;;
    esac
}
{% include "host/lib/kubernetes/images.sh" %}
for image; do
    find_images ''
    if has_image "$image"; then continue; fi
    pull "$image" || { echo "cannot pull $image: pull or import it on this host, then resume"; exit 1; }
done
