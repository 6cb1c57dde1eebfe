# A host of the real lab: lab-host plus what kubelet and containerd need. The Kubernetes binaries are bind-mounted
# from the build cache.
FROM lab-host
RUN sed -i 's/^hosts:.*/hosts: files dns/' /etc/nsswitch.conf && \
    apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends \
        containernetworking-plugins conntrack ethtool iptables kmod mount socat >/dev/null && \
    systemctl disable docker.service docker.socket && \
    sed -i 's/^hosts:.*/hosts: files/' /etc/nsswitch.conf && \
    rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb
COPY prepare.sh /usr/local/lib/real/prepare.sh
COPY containerd.toml /etc/containerd/config.toml
COPY bridge.conflist /etc/cni/net.d/10-bridge.conflist
COPY real-host.service containerd.service kubelet.service /etc/systemd/system/
COPY kubeadm.conf /etc/systemd/system/kubelet.service.d/10-kubeadm.conf
RUN systemctl enable real-host.service containerd.service kubelet.service
