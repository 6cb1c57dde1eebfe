# master_lease_facts PREFIX: prints the keys with which API servers announce their addresses, and the state of each key's
# lease. Needs facts.sh and query_client.sh.
master_lease_facts() (
    fetch_s=2
    keys=$(query_master_leases "$1")
    for id in $(printf %s "$keys" | grep -oE '"lease": *"-?[0-9]+"' | tr -dc '0-9\n-' | sort -u | head -n 20); do
        # Each response becomes one line. The newer path /v3/lease/timetolive is missing before etcd 3.4.
        query_client POST /v3/kv/lease/timetolive "{\"ID\":\"$id\"}" | grep '^{' &
    done | fact master_lease_times
    # A lease that has just expired took its key with it. So the keys that count are those that are still there.
    fact master_leases query_master_leases "$1"
)
