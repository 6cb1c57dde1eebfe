# Adds LINES, with the addresses and names of the etcd peers, to the hosts file HOSTS.
# values: hosts lines
run=$RUN
{% include "host/lib/run/hosts_block.sh" %}
