# Exits 0 if the file is scheduled for the next pod start, or if this run has since allowed the host to start.
# values: path sha256 [lifts]
#   lifts   the directory of the step that allows the host to start; empty to check only the file
{% include "host/lib/exit_if_lifted.sh" %}
{% include "host/lib/same_file.sh" %}
