# Packs what a new master needs into RUN/credentials.tar: the FILES in PKI, and the secret of a token that is not yet valid.
# values: pki [encryption] files...
#   encryption   the API server's encryption configuration, if the new master lacks it
{% include "host/lib/run/act.sh" %}
folder=$STATE/$RUN/credentials
if [ -e "$folder.tar" ]; then exit 0; fi
mkdir -p "$folder/pki/etcd" || exit 1
for file; do
    cp -pL "$pki/$file" "$folder/pki/$file" || exit 1
done
if [ -n "$encryption" ]; then cp -pL "$encryption" "$folder/encryption" || exit 1; fi
secret=$(head -c 4096 /dev/urandom | tr -dc a-z0-9 | head -c 16)
echo "$secret" >"$folder/secret.part" || exit 1
publish "$folder/secret" || exit 1
tar -cf "$folder.tar.part" -C "$folder" secret pki ${encryption:+encryption} && publish "$folder.tar"
