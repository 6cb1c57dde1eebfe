# Makes the run's bootstrap token valid for SECONDS from now. TOKEN_ID is its public name.
# values: kubeconfig server token_id seconds
{% include "host/lib/kubernetes/activate_token.sh" %}
