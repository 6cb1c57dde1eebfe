# Exits 0 if PATH, the snapshot that etcd's pod restores at its next start, has this SHA256. Also exits 0 if this run
# has since allowed the host to start.
# values: path sha256 [lifts]
#   lifts   the directory of the step that allows the host to start; empty to check only the file
{% include "host/lib/run/exit_if_lifted.sh" %}
{% include "host/lib/data/same_file.sh" %}
