# Each benchmark prints its results; docs/benchmarks.md has the current ones.
# make bench-outage    the outage of a restore: ours, scripted steps, Ansible (about 10 minutes; ROUNDS=1: 4)
# make bench-transfer  one file brought to every master over three links: ours, scp, Ansible, pyinfra (25 minutes; SIZE)
# make bench-real      the outage on real Kubernetes: ours, scripted steps, Ansible, a peer's order (25 minutes; ROUNDS=1: 9)
# make bench-disaster  time to serve after the quorum is lost: ours, a minimal SSH script (8 minutes)
# make bench-line      round trips of a restore over a slow line, without Docker (12 minutes; ROUNDS=1: 4)
# make bench-stop      how long real etcd takes to end: the leader last or not, SIGTERM or SIGKILL (4 minutes)
# make bench-memory    the laptop's memory for snapshots of 20 MB, 400 MB and 4 GB (10 GB of disk for a while)
# make bench-snapshot  `snapshot inspect`, `verify`, `ls`, `get` against `etcdutl snapshot status` and `sha256sum`: time, memory
# make bench-objects   `recover` of 5,000 objects against `kubectl create`; `snapshot diff` against `inspect` (5 minutes)
# make bench-packed    a packed backup against gunzip and zstd, a salvage against `etcdctl snapshot save`
# make bench-fleet     facts from 200 SSH hosts: ours, Ansible, pyinfra; time, processor, memory (6 minutes)
# make bench-verify    `fleet verify` of 60 small backups, against one after the other (a minute)
# make bench-help      how long `orchestrator --help` takes
# make bench-test      asserts that the laptop's memory is the same for snapshots of 27 MB and 433 MB
BENCHES := bench-outage bench-real bench-disaster bench-transfer bench-memory bench-snapshot bench-objects bench-packed bench-fleet bench-help bench-line bench-verify bench-stop

.PHONY: $(BENCHES) bench-test
bench-outage bench-transfer: export LAB ?= bench
bench-outage bench-transfer: export LAB_SUBNET ?= 172.30.80
$(BENCHES): $(VENV_READY)
	@.venv/bin/python -m tools.bench.$(@:bench-%=%)

bench-test: $(VENV_READY)
	$(PYTEST) -m soak tests/e2e/test_memory.py
