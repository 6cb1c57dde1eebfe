{% include "host/lib/is_trusted.sh" %}
# as_etcd PROGRAM OWNER RUNS_AS KEY: sets `become` to the words that run PROGRAM as OWNER, the `UID:GID` of etcd's data.
# Says why if it cannot run. Hardened kubeadm hosts give the data to a user, while etcd RUNS_AS root and has root's KEY.
as_etcd() {
    become=
    may_run "$1" || return 1
    [ "$2" != "$(id -u):$(id -g)" ] || return 0
    command -v setpriv >/dev/null || { echo "the program setpriv is not installed" && return 1; }
    groups=$(id -G "${2%:*}" 2>/dev/null | tr ' ' ,)
    become="setpriv --reuid ${2%:*} --regid ${2#*:} --groups ${groups:-${2#*:}}"
    if [ -z "$4" ] || $become test -r "$4"; then return 0; fi
    [ "${3%:*}" = 0 ] || { echo "etcd's user $2 cannot read $4" && return 1; }
    become=
}
