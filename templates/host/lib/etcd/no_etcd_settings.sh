# Removes etcd's settings from the environment. With ETCD_CONFIG_FILE, etcd would ignore its options and open the real data.
for setting in $(env | grep -o '^ETCD[A-Za-z0-9_]*'); do
    [ "$setting" = ETCD_UNSUPPORTED_ARCH ] || unset "$setting" # etcd 3.4 needs this one to start on ARM.
done
