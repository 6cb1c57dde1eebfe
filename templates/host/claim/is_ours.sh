# Exits 0 if this run has locked the host. Otherwise prints who holds the lock.
# values: state run
{% include "host/lib/run/holder.sh" %}
if grep -q "\"run\":\"$run\"" "$state/claim" 2>/dev/null; then exit 0; fi
describe_holder "$state/claim"
exit 1
