# Runs etcd on an empty directory until it has joined the cluster and caught up, then stops it.
# values: program member [wal] [staged_wal] owner name peer_url peer_address revision others [peer_urls]
# values: [runs_as] [peer_ca] [peer_cert] [peer_key] flags...
#   program      the etcd binary
#   member       the member directory that etcd creates
#   wal          the separate WAL directory, if any
#   staged_wal   a temporary WAL directory. If etcd were given the real one, it would delete it with the old files in
#                it, and fail on a mount point (etcd 3.5, server/storage/wal/wal.go, renameWAL)
#   owner        `UID:GID MODE LABEL` of the member directory; LABEL is its SELinux label
#   runs_as      `UID:GID` of the service
#   revision     the minimum revision that the member must reach
#   others       the other members, as words PEER_URL=ADDRESS
#   flags        further flags for etcd, including --advertise-client-urls
# The file `joined` in the run's directory marks success. A non-empty `joined.part` means that etcd has joined, but
# its WAL files have yet to move to the real WAL directory.
# To keep clients away, etcd serves them only on a Unix socket that root and its own user can open.
{% include "host/lib/run/act.sh" %}
{% include "host/lib/etcd/hashkv.sh" %}
{% include "host/lib/data/wal.sh" %}
{% include "host/lib/etcd/etcd_tools.sh" %}
{% include "host/lib/etcd/as_etcd.sh" %}
{% include "host/lib/etcd/no_etcd_settings.sh" %}
user=${owner%% *} # UID:GID
joined=$STATE/$RUN/joined data=${member%/*} # `data` is the parent of MEMBER.
socket=kr-$RUN:0 # relative, because etcd accepts only HOST:PORT as an address (etcd 3.5, client/pkg/types/urls.go)
if [ -e "$joined" ]; then exit 0; fi
refuse_unless_held
[ -e "$STATE/$RUN/kept" ] || refuse "the current data was not set aside"
refuse_if_etcd_runs "$member"

finish_and_exit() {
    if [ -n "$wal" ]; then
        move_wal "$staged_wal" "$wal" || exit
        rmdir "$staged_wal" 2>/dev/null
    fi
    mv "$joined.part" "$joined" && sync "$STATE/$RUN"
    exit
}
if [ -s "$joined.part" ]; then finish_and_exit; fi

format_members() { # Turns the lines of members_of_others into `NAME=PEER_URL,` for each peer URL.
    while read -r line; do
        urls=${line#*'"peerURLs":["'} # the line from the first URL on
        urls=${urls%%\"]*} # URL","URL
        member_name=${line#*'"name":"'} # the line from the name on
        member_name=${member_name%%\"*} # only the name
        # Our member, recognized by its first URL, has no name in the list until it has started.
        if [ "${urls%%\"*}" = "$peer_url" ]; then member_name=$name; fi
        echo "$urls" | tr -d '"' | tr , '\n' | while read -r url; do printf '%s=%s,' "$member_name" "$url"; done
    done
}
members_of_others() { # Prints a line of JSON for each member, as listed by the first other member that responds.
    for other in $others; do
        # OTHER is split into PEER_URL and ADDRESS.
        if fetch GET "${other%=*}/members" "${other##*=}" "$peer_ca" "$peer_cert" "$peer_key" 2>/dev/null |
            tr '{' '\n' | grep peerURLs; then
            return 0
        fi
    done
    return 1
}
members=$(members_of_others) || { echo "cannot get the member list from any other member"; exit 1; }
cluster=$(echo "$members" | format_members)
cluster=${cluster%,} # without the trailing comma
case ,$cluster, in # With a comma at both ends, one pattern matches an entry at any position.
*",$name=$peer_url,"*) ;;
*) echo "the other members do not list $name at $peer_url: $cluster"; exit 1 ;;
esac

set -- --name "$name" --data-dir "$data" --initial-cluster "$cluster" --initial-cluster-state existing \
    --initial-advertise-peer-urls "${peer_urls:-$peer_url}" --listen-client-urls "unix://$socket" "$@"
if [ -n "$wal" ]; then set -- "$@" --wal-dir "$staged_wal"; fi
if [ -n "$peer_ca" ]; then set -- "$@" --peer-trusted-ca-file "$peer_ca"; fi
if [ -n "$peer_cert" ]; then # These come first, so that FLAGS can override them.
    set -- --peer-cert-file "$peer_cert" --peer-key-file "$peer_key" "$@"
fi
umask 077
if [ -z "$(find "$data" -mindepth 1 -maxdepth 1 ! -name lost+found 2>/dev/null)" ]; then # a new machine or disk
    prepare_directory "$data" "$owner" || { echo "cannot give $data to $user"; exit 1; }
fi
cd "$data" || exit 1
if [ -n "$wal" ]; then
    prepare_directory "$wal" "$owner" || { echo "cannot give $wal to $user"; exit 1; }
fi
as_etcd "$program" "$user" "$runs_as" "$peer_key" || exit 1
exec 8<"$program" || exit 1
# The binary can be in the run's directory, which only root can enter. Run it through its descriptor.
set -- /proc/self/fd/8 "$@"
timeout -k 10 6900 $become "$@" & # The timeout stops etcd even if this script is killed.
joining_pid=$!
stop_etcd() {
    kill "$joining_pid" 2>/dev/null
    wait "$joining_pid"
    rm -f "$socket"
}
trap 'stop_etcd; exit 1' TERM
# A new member announces its client URLs through raft. Once it lists them itself, it has applied all earlier entries.
has_announced_itself() {
    own_id=$(echo "$members" | grep -F "\"$peer_url\"" | cut -d , -f 1) # "id":NUMBER
    query_peer /members | tr '{' '\n' | grep -F "$own_id," | grep -q '"clientURLs":\["'
}
reached=0
until [ "$reached" -ge "$revision" ]; do
    sleep 1
    if ! kill -0 "$joining_pid" 2>/dev/null; then
        stop_etcd
        echo "etcd exited before it had joined: its log is above"
        exit 1
    fi
    response=$(hashkv 0)
    if is_placeholder "$response" && has_announced_itself; then reached=$revision; fi
    case $response in
    *'"hash":'*)
        reached=${response#*'"revision":'} # the response from the revision on
        reached=${reached%%[!0-9]*} # only its digits
        ;;
    esac
done
stop_etcd
for wal_file in "${staged_wal:-$member/wal}"/*.wal; do
    [ -s "$wal_file" ] || { echo "etcd has stopped, but $wal_file is missing or empty"; exit 1; }
done
echo "$reached" >"$joined.part" || exit 1
sync "$joined.part" "$STATE/$RUN" || exit 1
finish_and_exit
