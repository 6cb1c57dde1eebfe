# A host of the real lab: lab-host with the units of kubelet and containerd. The Kubernetes binaries are bind-mounted
# from the build cache. Each stage is a `HostImage`.
ARG BASE
FROM ${BASE} AS plain
COPY prepare.sh /usr/local/lib/real/prepare.sh
COPY containerd.toml /etc/containerd/config.toml
COPY bridge.conflist /etc/cni/net.d/10-bridge.conflist
COPY real-host.service containerd.service kubelet.service /etc/systemd/system/
COPY kubeadm.conf /etc/systemd/system/kubelet.service.d/10-kubeadm.conf
RUN systemctl disable docker.service docker.socket && \
    systemctl enable real-host.service containerd.service kubelet.service

FROM plain AS cgroup2
COPY runc.sh hide-slices.sh /usr/local/lib/real/
COPY cgroup2.conf /etc/systemd/system/kubelet.service.d/05-cgroup2.conf
COPY cgroup2.toml /usr/local/lib/real/
RUN cat /usr/local/lib/real/cgroup2.toml >>/etc/containerd/config.toml
CMD ["sh", "/usr/local/lib/lab/boot.sh", "cgroup2"]

FROM cgroup2 AS newest
COPY coreutils.sh /usr/local/lib/real/
RUN systemctl mask systemd-sysctl.service systemd-firstboot.service && \
    ln -sf /usr/lib/cargo/bin/sudo /usr/bin/sudo && \
    sed -i 's#secure_path="#&/usr/local/bin:#' /etc/sudoers && \
    sh /usr/local/lib/real/coreutils.sh uutils
