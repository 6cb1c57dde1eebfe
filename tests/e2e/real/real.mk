# Real Kubernetes in Docker: released kubelets, API servers and controllers, from conda-forge if this machine has
# micromamba, or else built from Go modules. LAYOUT selects the cluster's layout (kubeadm, kublr, hybrid, hybrid-apart,
# hybrid-docker). KUBERNETES and ETCD select its versions (`newest` for the newest pair). Set REAL and REAL_SUBNET to
# run a second cluster next to the default.
REAL_CHOICE = LAYOUT=$(LAYOUT) KUBERNETES=$(KUBERNETES) ETCD=$(ETCD)

.PHONY: real-up real-down real-test real-kubeadm real-kublr real-external-etcd real-chaos test-disasters
real-up real-down: $(VENV_READY)
	@$(REAL_CHOICE) .venv/bin/python -m tests.e2e.real $(@:real-%=%)

# Starts a cluster and removes it afterwards, unless it was already running. ALL=1 tests each layout and version pair.
real-test: $(VENV_READY)
ifneq ($(ALL),)
	for layout in kubeadm kublr hybrid hybrid-apart hybrid-docker; do for versions in '' newest; do \
		$(MAKE) real-test ALL= LAYOUT=$$layout KUBERNETES=$$versions || exit 1; \
	done; done
else
	$(REAL_CHOICE) $(PYTEST) --durations=0 --durations-min=5 tests/e2e/real/test_*.py
endif

# The tests that `make e2e` runs for each layout.
ROLL_FORWARD := tests/e2e/real/test_point_in_time.py::test_backup_rolled_forward_has_the_last_write_before_all_databases_were_destroyed
real-kubeadm: $(VENV_READY)
	LAYOUT=kubeadm $(PYTEST) --durations=0 --durations-min=5 -m 'not soak' tests/e2e/real/test_*.py

real-kublr: $(VENV_READY)
	LAYOUT=kublr $(PYTEST) --durations=0 --durations-min=5 tests/e2e/real/kublr tests/e2e/real/test_init.py \
		$(ROLL_FORWARD)

real-external-etcd: $(VENV_READY)
	LAYOUT=hybrid $(PYTEST) --durations=0 --durations-min=5 tests/e2e/real/test_round_trip.py $(ROLL_FORWARD)

# All masters destroyed; one of three left; no quorum and no backup.
test-disasters: e2e-prepare $(VENV_READY)
	$(REAL_CHOICE) $(PYTEST) --durations=0 --durations-min=5 tests/e2e/real/disasters

# Restores with random host and laptop faults, generated from SEED.
real-chaos: RUNS = 30
real-chaos: SEED = 1
real-chaos: $(VENV_READY)
	@KUBERNETES=$(KUBERNETES) ETCD=$(ETCD) RUNS=$(RUNS) SEED=$(SEED) .venv/bin/python -m tests.e2e.real.chaos
