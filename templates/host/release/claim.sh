# Releases the claim on the host. The run's directory stays, because it holds the list of old files and the evidence.
{% include "host/lib/release.sh" %}
