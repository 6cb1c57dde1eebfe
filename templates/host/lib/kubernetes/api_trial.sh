# Tries whether the API server on this host does its work; see core/diagnosis/observations/api_trial.py. Changes nothing. Needs facts.sh,
# side_by_side.sh, credentials from api_client.sh, and the variables node, kinds, selection, pod_lists and encrypts.
as_table='Accept: application/json;as=Table;g=meta.k8s.io;v=v1'
leader_leases=/apis/coordination.k8s.io/v1/namespaces/kube-system/leases

# request_each [CURL_OPTION...]: reads paths, and requests them over one connection, until one gets no response. Prints
# `STATUS PATH BODY` for each.
request_each() {
    paths=$(cat)
    [ -n "$paths" ] || return 0
    locate_api
    # All paths but the last become curl's configuration. A curl before 7.52 skips the line `fail-early`.
    { echo fail-early && printf '%s\n' "$paths" | sed -e '$d' -e "s|.*|url = \"https://$server:$port&\"|"; } |
        api_request "${paths##*[[:space:]]}" --config - --write-out '\t%{http_code}\t%{url_effective}\r' "$@" |
        awk -F '\t' -v RS='\r' '{ gsub("\n", ""); sub("^https://[^/]*", "", $NF); print $(NF - 1), $NF, $1 }'
}
without_objects() { sed 's/^\(2[0-9]* [^ ]*\) .*/\1/'; }
curl_error() { # Reads curl's messages, and prints its first error. A duration would make equal errors differ.
    sed -n -e 's/ after [0-9]* m[a-z]*//' -e 's/^curl: ([0-9]*) //p' | head -n 1
}

read_tables() {
    {
        echo "/api/v1/nodes?resourceVersion=0&includeObject=None&fieldSelector=metadata.name%3D$node"
        echo '/apis/apiregistration.k8s.io/v1/apiservices?resourceVersion=0&includeObject=Object'
        echo '/apis/apiextensions.k8s.io/v1/customresourcedefinitions?resourceVersion=0&includeObject=None'
    } | request_each --header "$as_table" --show-error 2>"$folder/errors"
}

# Reads the tables of APIServices and of CustomResourceDefinitions, and prints the path of a list of each kind. A custom
# kind may be in any version of its group. Aggregated APIs are not `Local`, and store nothing here.
list_paths() {
    grep -oE '^200 /apis/[a-z]*|"cells":\["[a-z0-9.-]*"(,"Local")?' | awk -F '"' -v kinds="$kinds" -v query="$selection" '
        /^200/ { is_custom = /apiextensions/; next }
        { name = $4; sub(/\..*/, "", name); group = substr($4, length(name) + 2) }
        $6 == "Local" { versions[group] = versions[group] " " name }
        is_custom {
            for (n = split(versions[group], served, " "); n; n--) print "/apis/" group "/" served[n] "/" name "?" query
        }
        END {
            for (n = split(kinds, built_in, " "); n; n--) {
                split(built_in[n], part, "/")
                split(versions[part[1]] " v1", served, " ")
                base = part[1] ? "/apis/" part[1] "/" served[1] : "/api/v1"
                print base "/" part[2] "?" (part[2] == "events" ? "limit=1" : query) # Events have no cache.
            }
        }'
}

# Reads responses. A cache that is not filled responds with 429: either it has just been started, or it has met an
# unreadable object. A page from etcd shows which, but is inconclusive if more pages follow.
retry_unfilled() {
    sed -n 's/^429 \([^?]*\)?.*/\1/p' | while read -r list; do
        echo "$list?limit=500&includeObject=None"
        echo "$list?$selection"
    done | request_each --header "$as_table" | grep -v '"continue":"' | without_objects
}

read_one_secret() { # A cache outlives the key with which it was filled, but a single object comes from etcd.
    api_request '/api/v1/secrets?limit=1' --header "$as_table" |
        sed -n 's|.*"metadata":{"name":"\([a-z0-9.-]*\)"[^{]*"namespace":"\([a-z0-9-]*\)".*|/api/v1/namespaces/\2/secrets/\1|p' |
        request_each --header "$as_table" | without_objects
}

distrusts_endpoint() { # Succeeds if the certificate at the kubeconfig's own address is refused too.
    [ -z "$(kubeconfig_value tls-server-name)" ] || return 1 # curl would expect another name than kubectl does.
    curl -q --silent --globoff --noproxy '*' --max-time 3 --config "$folder/curl" --output /dev/null \
        --url "$(cat "$folder/server")/version"
    case $? in 51 | 60) return 0 ;; esac
    return 1
}
client_error_facts() {
    fact api_client_error curl_error <"$folder/errors"
    if distrusts_endpoint; then fact endpoint_distrusted echo yes; fi
}

pod_status_facts() {
    pods=$(printf '%s\n' "$pod_lists" | request_each)
    fact api_pods printf %s "$pods"
    # Events have no cache, so query them only for a pod that fails a condition, or has been restarted today.
    printf '%s\n' "$pods" | grep -e '"status":"False"' -e "\"finishedAt\":\"$(date -u +%F)" | cut -d ' ' -f 2 |
        sed 's|/pods?.*%3D|/events?fieldSelector=type%3DWarning,involvedObject.name%3D|' |
        request_each --max-time 3 | fact api_pod_events
    fact api_pods_read_at date +%s
}

read_facts() {
    tables=$(read_tables)
    printf '%s\n' "$tables" | fact api_node head -n 1
    case $tables in 000*) client_error_facts ;; esac
    case $tables in '' | 000* | 401*) return 0 ;; esac
    printf '%s\n' "$tables" | fact api_services sed -n 2p
    lists=$({
        echo "$leader_leases/kube-controller-manager"
        echo "$leader_leases/kube-controller-manager?resourceVersion=0"
        printf '%s\n' "$tables" | list_paths
    } | request_each)
    printf '%s\n' "$lists" | fact api_leases head -n 2
    begin_fact api_reads
    printf '%s\n' "$lists" | sed 1,2d | without_objects
    case $lists in *'429 /'*) printf '%s\n' "$lists" | retry_unfilled ;; esac
    if [ -n "$encrypts" ]; then read_one_secret; fi
    end_fact
    pod_status_facts
}

dry_run() { # METHOD MEDIA_TYPE BODY: reads paths in the namespace `default`. A webhook has 10 s by default.
    sed 's|.*|/api/v1/namespaces/default/&?dryRun=All|' |
        request_each --max-time 12 --request "$1" --header "Content-Type: application/$2" --data "$3" | without_objects
}
write_facts() {
    # The path gives the object its kind, and a ConfigMap ignores the spec. Many webhooks add to the labels or the
    # annotations, and assume that there are some.
    object='{"metadata":{"generateName":"orchestrator-check-","labels":{"app":"orchestrator-check"},
        "annotations":{"orchestrator-check":"dry-run"}},"spec":{"containers":[{"name":"check","image":"pause"}]}}'
    created=$(printf '%s\n' configmaps pods | dry_run POST json "$object")
    begin_fact api_writes
    printf '%s\n' "$created"
    case $created in # Hardly any policy forbids a patch that changes nothing.
    4* | *'denied'* | *' path'*) echo serviceaccounts/default | dry_run PATCH merge-patch+json '{}' ;;
    esac
    end_fact
}

try_api() { side_by_side read_facts write_facts; }
