# `make` alone lists what there is. Everything installs itself: Python packages into .venv, the rest by apt where it may.
VENV_READY := .venv/.ready
PYTEST := .venv/bin/python -m pytest -q
# asyncssh names the type whenever it is imported, and cryptography 51 warns.
export PYTHONWARNINGS := ignore:DSA is deprecated

.PHONY: help venv constraints kubernetes-schema release packages lint types unit quick-unit sim simulate-all simulate contract demo-test check test test-shells

define HELP
To develop:
  make check           lint, types and the quick unit tests: about three minutes on two cores
  make test            everything below up to lab-test: about 30 minutes on two cores, installs included
  make lint            ruff, and what else reads the sources
  make types           mypy
  make unit            all unit tests; quick-unit leaves out slow ones
  make sim             restores on simulated hosts, in virtual time; simulate-all interrupts at every point
  make simulate        random crashes on simulated hosts: RUNS=1000
  make contract        real sshd, sudo and object store
  make demo-test       tests of the demo
  make lab-test        three masters and two workers in Docker, with systemd
To try:
  make demo            a small cluster on this machine, damaged and restored: no root, no Docker
  make lab-up          the lab, to play with; lab-reset, lab-down
  make real-up         real Kubernetes in Docker: LAYOUT=hybrid, KUBERNETES=newest; real-test, real-down
To prove:
  make test-shells     the hosts' scripts by dash, bash and busybox
  make test-faults     long cases in the lab: what breaks, and what leads back
  make test-paths      every documented path in the lab: manual restore, backups, other distributions
  make fuzz            hostile bytes and words for the parsers: SECONDS=60
  make test-disasters  real Kubernetes: all masters destroyed, one of three left, no quorum and no backup
  make real-chaos      restores of real Kubernetes while hosts and the laptop fail: RUNS=30 SEED=1
  make bench-outage    the outage of a restore: ours, by hand, by Ansible
  make bench-real      the same of real Kubernetes, and a peer's order: LAYOUT=kubeadm, LAYOUT=hybrid
  make bench-disaster  time to serve after the quorum is lost: ours, a minimal script
  make bench-transfer  one file to every master: ours, scp, Ansible, pyinfra
  make bench-fleet     facts from 200 SSH hosts: ours, Ansible, pyinfra
  make bench-line      what a slow line costs a restore, in round trips
  make bench-earlier   whether plan or the outage has become slower since COMMIT=…
  make bench-memory    the laptop's memory; bench-snapshot, bench-packed, bench-stop, bench-verify, bench-help, bench-test
To publish:
  make release         dist/: wheel, source, one file with all packages, manual pages, completions, SHA256SUMS
To write:
  make docs            all pages as a site with search: build/site/index.html
  make docs-reference  the generated pages of docs/reference
  make docs-pictures   the pictures of plan, status, live screen and report, from a run
  make constraints     the versions of Python packages that tests install: the newest
  make kubernetes-schema  the table of Kubernetes' built-in kinds, from its Go modules
endef
export HELP

help:
	@echo "$$HELP"

$(VENV_READY): pyproject.toml tests/constraints.txt
	python3 -m venv .venv
	.venv/bin/pip install --quiet --disable-pip-version-check --constraint tests/constraints.txt --editable '.[dev]'
	touch $@

venv: $(VENV_READY)

# Without them, a new release of any package fails the tests of a commit that passed the day before.
constraints:
	python3 -m venv .cache/newest
	.cache/newest/bin/pip install --quiet --disable-pip-version-check '.[dev]'
	.cache/newest/bin/pip freeze --exclude etcd-orchestrator >tests/constraints.txt
	rm -r .cache/newest

# With Go and a Go module proxy.
kubernetes-schema: $(VENV_READY)
	.venv/bin/python -m tools.schema

# The same commit gives the same bytes. The .pex runs on Linux with this kind of processor, by each of these Pythons.
PEX_PYTHONS := 11 12 13 14
PEX_PLATFORMS = $(foreach minor,$(PEX_PYTHONS),--platform linux_$(shell uname -m)-cp-3.$(minor).0-cp3$(minor))
release: export SOURCE_DATE_EPOCH = $(shell git log -1 --format=%ct)
release: $(VENV_READY)
	rm -rf dist
	.venv/bin/python -m build --outdir dist
	.venv/bin/python -m tools.docs.share dist/orchestrator-share.tar.gz
	.venv/bin/pex --constraints tests/constraints.txt $(PEX_PLATFORMS) --python-shebang '/usr/bin/env python3' \
		--script orchestrator --output-file dist/orchestrator.pex "$$(echo dist/*.whl)[age]"
	cd dist && sha256sum -- * >SHA256SUMS

packages:
	sh tests/packages.sh

lint: $(VENV_READY) packages
	.venv/bin/ruff check .
	.venv/bin/ruff format --check .
	.venv/bin/python -m tools.shellcheck

types: $(VENV_READY)
	.venv/bin/mypy

unit: $(VENV_READY) packages
	$(PYTEST) -n 3 --dist worksteal tests/unit

quick-unit: $(VENV_READY) packages
	$(PYTEST) -n 3 --dist worksteal --quick tests/unit

test-shells: $(VENV_READY) packages
	$(PYTEST) -n 3 --dist worksteal --every-shell tests/integration/templates

sim: $(VENV_READY)
	$(PYTEST) -n 2 tests/sim

simulate-all: $(VENV_READY)
	$(PYTEST) -n 2 tests/sim --all-points

RUNS ?= 1000
simulate: $(VENV_READY)
	.venv/bin/python -m tests.sim $(RUNS)

contract: $(VENV_READY) packages
	$(PYTEST) -n 3 --dist loadfile tests/integration/ssh

demo-test: $(VENV_READY) packages
	$(PYTEST) -n 3 tools/demo

# What a change can break.
check: lint packages
	@sh tests/beside.sh types quick-unit

# The lab waits for its hosts most of the time: all else runs meanwhile.
test: lint packages
	@sh tests/beside.sh lab-test types unit sim simulate contract demo-test

include tools/demo/demo.mk
include tests/e2e/lab/lab.mk
include tools/bench/bench.mk
include tests/fuzz/fuzz.mk
include tests/e2e/real/real.mk
include tools/docs/docs.mk

.NOTPARALLEL:
