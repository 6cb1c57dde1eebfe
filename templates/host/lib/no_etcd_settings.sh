# Takes etcd's settings out of the environment: with ETCD_CONFIG_FILE, an etcd ignores its options and opens the member's data.
for setting in $(env | grep -o '^ETCD[A-Za-z0-9_]*'); do
    [ "$setting" = ETCD_UNSUPPORTED_ARCH ] || unset "$setting" # etcd 3.4 does not start on ARM without that one
done
