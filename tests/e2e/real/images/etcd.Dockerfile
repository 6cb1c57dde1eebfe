# Like etcd's official image since 3.5.x: only the binaries, and no shell.
FROM scratch
ENV PATH=/usr/local/bin
COPY . /
