# Deletes what the laptop has sent for a rehearsal that does not begin.
cd "$STATE/$RUN" && rm -rf snapshot.db* etcd etcd.* etcdutl* etcdctl* kube-apiserver*
