# Copies the snapshot SOURCE to PATH in the run's directory again, to replace a missing or damaged copy.
# values: source path sha256
{% include "host/lib/data/copy_snapshot.sh" %}
