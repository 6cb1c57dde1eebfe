# Saves a snapshot as RUN/safety.db. Uses AGENT, the vendor's binary, if it is given.
{% include "host/lib/etcd/stream_snapshot.sh" %}
{% include "host/lib/data/has_room.sh" %}
{% include "host/lib/data/sha256.sh" %}
umask 077
safety=$STATE/$RUN/safety.db
if [ -e "$safety" ]; then exit 0; fi
rm -f "$safety.part"
has_room "$STATE/$RUN" "$member" || exit 1
if [ -n "$agent" ]; then
    may_run "$agent" || exit 1
    "$agent" etcd backup --file "$safety.part" || exit 1
else
    fetch_s=20
    fetch GET "$client_url/version" "$client_address" "$client_ca" "$client_cert" "$client_key" >/dev/null 2>&1
    case $? in
    28) # A timeout: a member that started without a quorum accepts connections but never responds.
        echo "the member at $client_url does not respond: it may have lost its quorum"
        exit 1
        ;;
    51 | 60) # curl's codes for a server certificate that it cannot verify
        echo "etcd's certificate is not valid for $client_url, which etcd advertises: check its names, dates and CA"
        exit 1
        ;;
    esac
    reason=$(save_snapshot "$safety.part" 2>&1 | tail -n 1)
    [ -s "$safety.part" ] || { echo "the member at $client_url did not send a snapshot${reason:+: $reason}"; exit 1; }
fi
# etcd ends a snapshot with the sha256 of all that precedes it (etcd 3.5, api/v3rpc/maintenance.go).
size=$(stat -c %s "$safety.part")
sum=$(head -c $((size - 32)) "$safety.part" | sha256)
trailer=$(tail -c 32 "$safety.part" | od -An -v -tx1 | tr -d ' \n')
if [ "$sum" != "$trailer" ]; then
    echo "the safety snapshot is damaged: its sha256 trailer does not match"
    exit 1
fi
sync "$safety.part" || exit 1
mv "$safety.part" "$safety" || exit 1
sync "$STATE/$RUN"
