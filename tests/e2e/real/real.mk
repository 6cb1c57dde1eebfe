# Real Kubernetes in Docker: kubelets, API servers and controllers as released, from conda-forge if this machine has
# micromamba, else built from Go modules. LAYOUT names what the cluster is like (kubeadm, kublr, hybrid, hybrid-apart,
# hybrid-docker), KUBERNETES and ETCD its versions (`newest` for the newest pair); REAL and REAL_SUBNET another cluster
# beside the default.
REAL_CHOICE = LAYOUT=$(LAYOUT) KUBERNETES=$(KUBERNETES) ETCD=$(ETCD)

.PHONY: real-up real-down real-test real-kubeadm real-kublr real-external-etcd real-chaos test-disasters
real-up real-down: $(VENV_READY)
	@$(REAL_CHOICE) .venv/bin/python -m tests.e2e.real $(@:real-%=%)

# On a cluster that is brought up for it; one that was up before stays up. ALL=1: each layout in each pair of versions.
real-test: $(VENV_READY)
ifneq ($(ALL),)
	for layout in kubeadm kublr hybrid hybrid-apart hybrid-docker; do for versions in '' newest; do \
		$(MAKE) real-test ALL= LAYOUT=$$layout KUBERNETES=$$versions || exit 1; \
	done; done
else
	$(REAL_CHOICE) $(PYTEST) --durations=0 --durations-min=5 tests/e2e/real/test_*.py
endif

# What `make e2e` runs of each layout.
real-kubeadm: $(VENV_READY)
	LAYOUT=kubeadm $(PYTEST) --durations=0 --durations-min=5 -m 'not soak' tests/e2e/real/test_*.py

real-kublr: $(VENV_READY)
	LAYOUT=kublr $(PYTEST) --durations=0 --durations-min=5 tests/e2e/real/kublr tests/e2e/real/test_init.py

real-external-etcd: $(VENV_READY)
	LAYOUT=hybrid $(PYTEST) --durations=0 --durations-min=5 tests/e2e/real/test_round.py

# All masters destroyed; one of three left; no quorum and no backup.
test-disasters: e2e-prepare $(VENV_READY)
	$(REAL_CHOICE) $(PYTEST) --durations=0 --durations-min=5 tests/e2e/real/disasters

# Restores while hosts and the laptop fail, from SEED.
real-chaos: RUNS = 30
real-chaos: SEED = 1
real-chaos: $(VENV_READY)
	@KUBERNETES=$(KUBERNETES) ETCD=$(ETCD) RUNS=$(RUNS) SEED=$(SEED) .venv/bin/python -m tests.e2e.real.chaos
