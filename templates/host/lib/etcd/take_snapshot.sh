# Saves a snapshot as RUN/safety.db.part, unless RUN/safety.db exists. Uses AGENT, the vendor's binary, if it is given.
{% include "host/lib/etcd/stream_snapshot.sh" %}
{% include "host/lib/data/has_room.sh" %}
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
