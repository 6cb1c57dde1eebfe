# Copies a snapshot that is already on this host into the run's directory. The copy appears only if its sha256 is right.
# values: source path sha256
{% include "host/lib/data/copy_snapshot.sh" %}
