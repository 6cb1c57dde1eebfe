# Reports the address from which this host reaches each of the ADDRESSES of a master. Changes nothing.
# values: port addresses...
#   port   a port on which that master listens, for a host without `ip`
{% include "host/lib/facts/facts.sh" %}
source_address() {
    if command -v ip >/dev/null; then
        ip route get "$1" | sed -n 's/.* src \([^ ]*\).*/\1/p'
    else
        case $1 in *:*) url="https://[$1]:$port" ;; *) url="https://$1:$port" ;; esac
        curl -q --noproxy '*' --silent --globoff --insecure --max-time 4 --output /dev/null \
            --write-out '%{local_ip}' "$url/livez"
    fi
}
for address; do
    echo "$address $(source_address "$address")"
done | fact routes
