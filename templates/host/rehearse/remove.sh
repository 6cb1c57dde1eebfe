# Deletes the files that the laptop uploaded for a rehearsal that will not start.
cd "$STATE/$RUN" && rm -rf snapshot.db* etcd etcd.* etcdutl* etcdctl* kube-apiserver*
