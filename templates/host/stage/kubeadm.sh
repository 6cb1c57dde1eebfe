# Installs the cluster's shared FILES in PKI, and lets kubeadm check this machine and pull the images. Starts nothing.
# values: pki endpoint token_id [ignored] [encryption] files...
#   ignored                    `all` if kubeadm's checks only warn
#   encryption                 where to install the API server's encryption configuration, if RUN has one
#   RUN/credentials.settings   kubeadm's configuration and patches; each line is a file's name and its content
#   RUN/installed              gets the sha256 and the path of each file that this script creates
{% include "host/lib/run/act.sh" %}
{% include "host/lib/kubernetes/kubeadm_join.sh" %}
folder=$STATE/$RUN/credentials

install_part() { # FILE
    echo "$(sha256sum <"$1.part" | cut -c1-64) $1" >>"$STATE/$RUN/installed" || return 1
    sync "$STATE/$RUN/installed" && publish "$1"
}

mkdir -p "$folder/patches" || exit 1
(umask 022 && mkdir -p "$pki/etcd") || exit 1
for file; do
    if [ -e "$pki/$file" ]; then continue; fi
    tar -xOf "$folder.tar" "pki/$file" >"$pki/$file.part" || exit 1
    case $file in *.crt) chmod 644 "$pki/$file.part" ;; esac
    install_part "$pki/$file" || exit 1
done
if [ -n "$encryption" ] && [ ! -e "$encryption" ]; then
    (umask 022 && mkdir -p "${encryption%/*}") || exit 1
    # It keeps its owner and mode, because the API server may not run as root.
    tar -xpf "$folder.tar" -C "$folder" encryption || exit 1
    cp -p "$folder/encryption" "$encryption.part" || exit 1
    install_part "$encryption" || exit 1
fi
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
while read -r name content; do
    echo "$content" >"$folder/$name" || exit 1
done <"$folder.settings" || exit 1
sync "$folder/discovery.conf" "$folder/kubeadm.json" "$folder"/patches/* "$folder/patches" "$folder" || exit 1
kubeadm_join phase preflight ${ignored:+--ignore-preflight-errors "$ignored"}
