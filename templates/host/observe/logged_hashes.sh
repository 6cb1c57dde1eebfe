# Prints the hashes that an etcd on this host has logged at its latest compactions. Changes nothing.
{
    for log in /var/log/pods/kube-system_*etcd*/*/*.log; do tail -c 8000000 "$log"; done
    timeout 10 journalctl --quiet --no-pager --output cat --lines 20000 _COMM=etcd
} 2>/dev/null | grep 'storing new hash' | tail -n 100 | tr -d '\\' # Docker's log format escapes the quotes.
