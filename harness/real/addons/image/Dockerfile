# Debian's PostgreSQL and Patroni. CloudNativePG runs PostgreSQL as uid 26.
FROM lab-host AS debian
# Unlike the hosts, apt and the pods need DNS.
RUN sed -i 's/^hosts:.*/hosts: files dns/' /etc/nsswitch.conf
RUN useradd --system --uid 26 --home-dir /var/lib/postgresql postgres && \
    mkdir /etc/postgresql-common && echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.conf && \
    apt-get update && \
    DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends postgresql-15 patroni
# Every host imports this image, so remove the largest files that no pod needs.
RUN rm -rf /usr/bin/docker* /usr/sbin/docker* /usr/bin/containerd* /usr/bin/ctr /usr/sbin/runc /usr/lib/cni \
        /usr/lib/*/libLLVM* /usr/lib/*/libz3* /usr/lib/postgresql/*/lib/bitcode /usr/lib/postgresql/*/lib/llvmjit* \
        /usr/share/doc /usr/share/locale /usr/share/man /var/lib/apt/lists /var/cache/apt

FROM scratch AS postgres
COPY --from=debian / /
ENV PATH=/usr/lib/postgresql/15/bin:/usr/local/bin:/usr/sbin:/usr/bin

# Everything else. It shares the layer above, which has iptables for the network and Python for the clients.
FROM postgres AS addons
COPY bin /usr/local/bin
RUN mkdir /operator && ln -s /usr/local/bin/manager /manager && \
    ln -s /usr/local/bin/manager "/operator/manager_$(dpkg --print-architecture)"
COPY client.py web.py /usr/local/lib/real/
