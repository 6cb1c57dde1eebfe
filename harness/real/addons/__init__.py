"""ADDONS=yes: a kubeadm cluster with kube-proxy, flannel, CoreDNS and CloudNativePG.

`install` and `images` build the cluster, so a change to them makes the next `up` replace it. Tests use the other
modules, which can change while the cluster runs.
"""
