# is_answering PEER_URL: succeeds if a member responds there. Needs fetch, and this host's peer certificate.
is_answering() (
    fetch_s=2
    address=${1#*://}
    address=$(echo "${address%:*}" | tr -d '[]')
    fetch GET "$1/version" "$address" "$peer_ca" "$peer_cert" "$peer_key" 2>/dev/null | grep -q etcdserver
)
