# Copies the snapshot into the run's directory again.
# values: source path sha256
{% include "host/lib/copy_snapshot.sh" %}
