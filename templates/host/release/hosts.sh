# Removes this run's lines from the hosts file.
# values: hosts [undone]
#   undone   the id of the run that added the lines, if this run undoes that run
run=${undone:-$RUN} lines=
{% include "host/lib/run/hosts_block.sh" %}
