# Lets kubeadm issue this machine's certificates and kubeconfigs, which are the PATHS below ROOT. Installs nothing.
# values: root configuration kubelet_certificate paths...
#   root                  the directory with the archive's files, among them the authorities
#   kubelet_certificate   the file for kubelet's client certificate and key
{% include "host/lib/kubernetes/kubeconfig.sh" %}
# An interrupted attempt may have left a key without its certificate, which kubeadm refuses.
for path in "$@" /etc/kubernetes/super-admin.conf; do
    rm -f "$root$path" || exit 1
done
printf '%s\n' "$configuration" >"$root/kubeadm.yaml" || exit 1
for phase in certs kubeconfig; do
    if ! output=$(umask 022 && kubeadm init phase "$phase" all --rootfs "$root" --config /kubeadm.yaml 2>&1); then
        printf '%s\n' "$output" | grep -v 'stack trace'
        exit 1
    fi
done

# As in `kubeadm init phase kubelet-finalize`, kubelet.conf must name the file that kubelet rotates.
kubeconfig=$root/etc/kubernetes/kubelet.conf
current=${kubelet_certificate%/*}/kubelet-client-current.pem
umask 077
{ kubeconfig_file client-certificate && kubeconfig_file client-key; } >"$root$kubelet_certificate" || exit 1
sed -i "s#\(client-[a-z]*\)-data: .*#\1: $current#" "$kubeconfig" || exit 1
for path; do
    sync "$root$path" || exit 1
done
