# Exits 0 if this run has claimed the host, that is, reserved it against other runs. Otherwise prints who has.
# values: state run
{% include "host/lib/run/holder.sh" %}
if grep -q "\"run\":\"$run\"" "$state/claim" 2>/dev/null; then exit 0; fi
describe_holder "$state/claim"
exit 1
