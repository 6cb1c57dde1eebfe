# Each benchmark prints its results; docs/benchmarks.md has the current ones.
# make bench-outage    outage of a restore: orchestrator, scripted steps, Ansible (about 10 minutes; ROUNDS=1: 4)
# make bench-transfer  copy one file to every master over three links: orchestrator, scp, Ansible, pyinfra (25 minutes; SIZE)
# make bench-real      outage on real Kubernetes: orchestrator against three baselines (25 minutes; ROUNDS=1: 9)
# make bench-disaster  recovery time after quorum loss: orchestrator, a minimal SSH script (8 minutes)
# make bench-line      round trips of a restore over a slow link, without Docker (12 minutes; ROUNDS=1: 4)
# make bench-stop      how long real etcd takes to exit: the leader last or not, SIGTERM or SIGKILL (4 minutes)
# make bench-memory    the laptop's memory for snapshots of 20 MB, 400 MB and 4 GB (temporarily needs 10 GB of disk)
# make bench-snapshot  `snapshot inspect`, `verify`, `ls`, `get` against `etcdutl snapshot status` and `sha256sum`: time, memory
# make bench-objects   `recover` of 5,000 objects against `kubectl create`; `snapshot diff` against `inspect` (5 minutes)
# make bench-replay    `snapshot replay` of five WAL segments against a real etcd: time, memory (SCALE=0.02 is a quick try)
# make bench-packed    a compressed backup against gunzip and zstd, a salvage against `etcdctl snapshot save`
# make bench-fleet     facts from 200 SSH hosts: orchestrator, Ansible, pyinfra; time, CPU, memory (6 minutes)
# make bench-verify    `fleet verify` of 60 small backups, against verifying them sequentially (a minute)
# make bench-help      how long `orchestrator --help` takes
# make bench-test      asserts that the laptop's memory is the same for snapshots of 27 MB and 433 MB
BENCHES := bench-outage bench-real bench-disaster bench-transfer bench-memory bench-snapshot bench-objects bench-replay bench-packed bench-fleet bench-help bench-line bench-verify bench-stop

.PHONY: $(BENCHES) bench-test
bench-outage bench-transfer: export LAB ?= bench
bench-outage bench-transfer: export LAB_SUBNET ?= 172.30.80
$(BENCHES): $(VENV_READY)
	@.venv/bin/python -m tools.bench.$(@:bench-%=%)

bench-test: $(VENV_READY)
	$(PYTEST) -m soak tests/e2e/test_memory.py
