# Makes AGENT, the vendor's binary, schedule the restore of SNAPSHOT for the next start of etcd's pod.
# values: agent snapshot member data sha256
# See the vendor's page, "Aided restoration of a snapshot". This is never a dry run: the next pod start destroys the data.
{% include "host/lib/run/act.sh" %}
{% include "host/lib/run/is_trusted.sh" %}
refuse_unless_held
refuse_if_etcd_runs "$member"
may_run "$agent" || exit 1
if [ -e "$data/restore.db" ]; then
    sum=$(sha256sum <"$data/restore.db")
    if [ "${sum%% *}" = "$sha256" ]; then exit 0; fi
    # The file is either not ours or half-written by an interrupted attempt. Keep it.
    mv "$data/restore.db" "$data/restore.db.kr-$RUN-$ATTEMPT"
fi
"$agent" etcd restore --file "$snapshot" || exit 1 # The check after this step flushes the file to disk.
