# Installs the cluster's shared FILES in PKI, and lets kubeadm check this machine and pull the images. Starts nothing.
# values: pki endpoint token_id configuration files...
#   configuration   kubeadm's JoinConfiguration, which refers to the token's file
{% include "host/lib/run/act.sh" %}
{% include "host/lib/kubernetes/kubeadm_join.sh" %}
folder=$STATE/$RUN/credentials
mkdir -p "$folder" || exit 1
(umask 022 && mkdir -p "$pki/etcd") || exit 1
for file; do
    if [ -e "$pki/$file" ]; then continue; fi
    tar -xOf "$folder.tar" "pki/$file" >"$pki/$file.part" || exit 1
    case $file in *.crt) chmod 644 "$pki/$file.part" ;; esac
    publish "$pki/$file" || exit 1
done
secret=$(tar -xOf "$folder.tar" secret | tr -dc a-z0-9)
cat >"$folder/discovery.conf" <<END || exit 1
apiVersion: v1
kind: Config
clusters:
- name: cluster
  cluster:
    server: "https://$endpoint"
    certificate-authority-data: $(base64 <"$pki/ca.crt" | tr -d '\n')
users:
- name: token
  user:
    token: "$token_id.$secret"
contexts:
- name: join
  context: {cluster: cluster, user: token}
current-context: join
END
printf '%s\n' "$configuration" >"$folder/kubeadm.json" || exit 1
sync "$folder/discovery.conf" "$folder/kubeadm.json" "$folder" || exit 1
kubeadm_join phase preflight
