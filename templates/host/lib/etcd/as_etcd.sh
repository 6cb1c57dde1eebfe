{% include "host/lib/run/is_trusted.sh" %}
# as_etcd BINARY OWNER RUNS_AS KEY: sets `become` to the command prefix that runs BINARY as OWNER, or fails with a
# message. OWNER is the `UID:GID` of etcd's data, and RUNS_AS is the `UID:GID` of etcd's service. On hardened kubeadm
# hosts a user owns the data, but the service runs as root and only root can read the file KEY. The prefix is then
# empty.
as_etcd() {
    become=
    may_run "$1" || return 1
    if [ "$2" = "$(id -u):$(id -g)" ]; then return 0; fi
    command -v setpriv >/dev/null || { echo "the program setpriv is not installed"; return 1; }
    groups=$(id -G "${2%:*}" 2>/dev/null | tr ' ' ,) # the groups of OWNER's UID, separated by commas
    become="setpriv --reuid ${2%:*} --regid ${2#*:} --groups ${groups:-${2#*:}}" # OWNER's UID, GID and groups
    if [ -z "$4" ] || $become test -r "$4"; then return 0; fi
    [ "${3%:*}" = 0 ] || { echo "etcd's user $2 cannot read $4"; return 1; } # the UID of RUNS_AS
    become=
}
