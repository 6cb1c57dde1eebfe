# Lists the ids of the containers that run in this host's pods, without querying a runtime. Changes nothing.
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/kubernetes/pods.sh" %}
containers_of_pods | cut -d ' ' -f 4 | fact containers
