#!/bin/sh
# Keeps this host's traffic inside the lab, and prepares it for a pod network. It runs at every boot, before containerd.
set -eu
subnet=$(cat /etc/real-subnet)

# Until kube-proxy has a rule for a Service, the default route would carry that Service's packets out of the lab.
rule="POSTROUTING --out-interface eth0 ! --destination $subnet --jump DROP"
# shellcheck disable=SC2086
iptables --wait --table mangle --check $rule 2>/dev/null || iptables --wait --table mangle --insert $rule

# Docker's resolver, 127.0.0.11, would forward queries. Nothing listens on this address.
echo 'nameserver 127.0.0.1' >/etc/resolv.conf

# The CNI plugins change settings of this host's network namespace.
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net
echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables
