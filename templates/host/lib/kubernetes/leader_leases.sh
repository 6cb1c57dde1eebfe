leader_leases=/apis/coordination.k8s.io/v1/namespaces/kube-system/leases
lease_field() { # NAME: prints a string from the JSON in `lease`. The last match wins: a list's own metadata comes first.
    printf '%s\n' "$lease" | sed -n "s/.*\"$1\": *\"\([^\"]*\)\".*/\1/p" | tail -n 1
}
