# Real Kubernetes in Docker: released kubelets, API servers and controllers, from conda-forge if this machine has
# micromamba, or else built from Go modules. LAYOUT selects the cluster's layout (kubeadm, kublr, hybrid, hybrid-apart,
# hybrid-docker). KUBERNETES and ETCD select its versions (`newest` or `oldest` for a pair). Set REAL and REAL_SUBNET
# to run a second cluster next to the default.
# LAYOUT=newest is kubeadm on hosts with containerd 2, uutils and sudo-rs.
# ADDONS=yes gives kubeadm one master and three workers, with kube-proxy, flannel, CoreDNS and CloudNativePG.
# DISKS=yes gives kubeadm or kublr three workers, the CSI attacher and a stand-in cloud.
REAL_CHOICE = LAYOUT=$(LAYOUT) ADDONS=$(ADDONS) DISKS=$(DISKS) KUBERNETES=$(KUBERNETES) ETCD=$(ETCD)

.PHONY: real-up real-down real-chaos real-soak
real-up real-down: $(VENV_READY)
	@$(REAL_CHOICE) .venv/bin/python -m harness.real $(@:real-%=%)

# Restores with random host and laptop faults, generated from SEED.
real-chaos: RUNS = 30
real-chaos: SEED = 1
real-chaos: $(VENV_READY)
	@KUBERNETES=$(KUBERNETES) ETCD=$(ETCD) RUNS=$(RUNS) SEED=$(SEED) .venv/bin/python -m tests.e2e.real.chaos

# Runs `check` on generated faults in the control plane's files and flags, one for each seed from SEED on.
real-soak: RUNS = 30
real-soak: SEED = 1
real-soak: $(VENV_READY)
	@LAYOUT=kubeadm KUBERNETES=$(KUBERNETES) ETCD=$(ETCD) RUNS=$(RUNS) SEED=$(SEED) .venv/bin/python -m tests.e2e.real.soak
