# Releases the run's lock, so that other runs can use the host. The run's directory stays, because it holds the list of
# old files and the logs of the steps.
{% include "host/lib/run/release.sh" %}
