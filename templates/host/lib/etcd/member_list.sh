# Reads and changes the member list through this host's member: with etcd's gateway, or with etcdctl if the gateway is off.
# Needs the variables of query_client, and MEMBER, the `member` directory of this host's etcd.
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/etcd/etcd_tools.sh" %}
gateway() { # VERB BODY: prints the response to a member request, or nothing if the gateway is off.
    query_client POST "/v3/cluster/member/$1" "$2" | grep -e '"header"' -e '"error"'
}
run_etcdctl() {
    ETCDCTL_API=3 "$etcdctl" --endpoints "$client_url" ${client_ca:+--cacert "$client_ca" --cert "$peer_cert" --key "$peer_key"} "$@" 2>&1
}
etcdctl= # stays empty if the gateway works
case $(gateway list '{}') in
*'"members"'*) ;;
*)
    etcdctl=$(find_etcdctls "$member" | head -n 1)
    if [ -z "$etcdctl" ]; then
        reason=$(why_no_etcdctl "$member") || reason="there is no etcdctl on the host or in its container"
        echo "the member at $client_url has its gateway off, and $reason"
        exit 1
    fi
    ;;
esac
members_json() { # Prints a line of JSON for each member, with a decimal id.
    if [ -z "$etcdctl" ]; then gateway list '{}'; else run_etcdctl member list --write-out json; fi | tr '{' '\n' | grep peerURLs
}
member_ids() { # Prints the id in each line of members_json.
    sed 's/.*"ID":"*\([0-9]*\).*/\1/'
}
remove_member() { # ID
    if [ -z "$etcdctl" ]; then
        gateway remove "{\"ID\":\"$1\"}"
    else
        run_etcdctl member remove "$(printf %x "$1")"
    fi
}
