# Each benchmark prints its results; docs/benchmarks.md has the current ones.
# make bench-commands  CPU and memory of the commands at two sizes, beside their peers (TEAMS=30 is a quick try; SHAPE=custom or batch)
# make bench-services  failed requests to Services: orchestrator, a manual restore, deleting the same pods (ROUNDS, VARIANTS)
# make bench-disks     downtime of applications whose disks a restore moves back, against Kubernetes' own move
# make bench-real      outage on real Kubernetes: orchestrator, scripted steps (ROUNDS=1 is a quick try)
# make bench-disaster  time to a running pod after quorum loss, against a minimal SSH script (MASTERS, DOWN_S, MS; ADDONS=yes; CASE=dead)
# make bench-wide      many workers behind a bastion, restored over a thin and a fast uplink (WORKERS, MS, MBIT_S)
# make bench-transfer  copy one file to every master over a slow link: orchestrator, scp, Ansible (SIZE, MBIT_S)
# make bench-objects   `recover` of 5,000 objects against `kubectl create` (4 minutes)
# make bench-plan      CPU and memory of `plan` with 50,000 pods, also after autoscaling (CASE=autoscaled, AGAINST=COMMIT; ROUNDS=1 is a quick try)
# make bench-wal       how fast an idle cluster fills the WAL (7 minutes)
# make bench-pieces    the size and cost of the archiver's pieces of an idle control plane (17 minutes)
BENCHES := bench-commands bench-services bench-real bench-disaster bench-wide bench-transfer bench-objects bench-plan bench-wal

.PHONY: $(BENCHES)
bench-transfer: export LAB ?= bench
bench-transfer: export LAB_SUBNET ?= 172.30.80
$(BENCHES): $(VENV_READY)
	@.venv/bin/python -m tools.bench.$(@:bench-%=%)

.PHONY: bench-disks bench-pieces
bench-disks: $(VENV_READY)
	@DISKS=yes .venv/bin/python -m tests.e2e.real.disks.downtime

bench-pieces: $(VENV_READY)
	@.venv/bin/python -m tests.e2e.loopback.piece_sizes
