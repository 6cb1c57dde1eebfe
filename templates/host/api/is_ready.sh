# Exits 0 if the API server on this host says that it is ready. If it says so only after a login, and this host has none
# that works, its answer must suffice: controllers wait behind this look. The proof then names it as not asked.
# values: port starts [private] [kubeconfig] addresses...
#   starts    the folder of the step that lets it start
#   private   a folder for the client's key while this runs
{% include "host/lib/readyz.sh" %}
{% include "host/lib/api_client.sh" %}
{% include "host/lib/last_words.sh" %}
# Once it is started, wait here: over a slow line, the next look would come a round trip late. Ask slowly: the
# API server needs the processor for its start. The pause delays only the controllers, and adds to the reported outage.
give_up=0
[ ! -e "$starts" ] || give_up=$(($(date +%s) + 3))
until find_api "$port" "$@"; [ "$ready" = ok ] || wants_login || [ "$(date +%s)" -ge "$give_up" ]; do sleep 0.7; done
if wants_login && log_in "$private"; then
    answer=$(ask /readyz)
    code=$?
    case $answer in
    *'"Unauthorized"'*) ;; # that says nothing about the server
    *) is_tls_error "$code" || ready=$(printf %s "$answer" | sed '/^\[+\]/d') ;;
    esac
fi
if [ "$ready" = ok ] || is_unauthorized; then exit 0; fi
[ -n "$ready" ] || why=$(last_words kube-apiserver "$starts" | sed 's/.*err=[\\"]*//; s/[\\"].*//')
echo "the API server on port $port is not ready: ${ready:-${why:+it has ended: }${why:-no answer}}"
exit 1
