# `make` lists the targets. Each installs its Python packages into .venv.
VENV_READY := .venv/.ready
PUBLISH_READY := .venv/.publish-ready
PIP := .venv/bin/python -m pip install --quiet --disable-pip-version-check
PYTEST := .venv/bin/python -m pytest -q
# asyncssh refers to a deprecated key type on import, which makes cryptography 51 warn.
export PYTHONWARNINGS := ignore:DSA is deprecated
# Without bytecode, each of hundreds of processes would compile the same modules again.
unexport PYTHONDONTWRITEBYTECODE

define HELP
Test (see tests/README.md):
  make check           ruff, mypy and the unit tests; needs only Python
  make test            check, shellcheck, the simulator and the integration tests; Linux, no root, no Docker
  make e2e             every distribution restored in containers; needs root, and says what it installs
Try:
  make demo            a small cluster on this machine, damaged, restored and rolled forward; no root, no Docker
  make lab-up          Kublr with stand-ins, in Docker; lab-reset, lab-down
  make real-up         real Kubernetes in Docker: LAYOUT=kublr, KUBERNETES=newest; real-down
Soak, outside CI:
  make simulate        random crashes on simulated hosts: RUNS=1000; simulate-all has a fault at every point
  make test-shells     every host script with dash, bash and busybox
  make test-versions   every combination of etcd versions
  make test-faults     faults in the lab
  make test-paths      every documented procedure in the lab
  make real-test       all tests on real Kubernetes: LAYOUT=hybrid, KUBERNETES=newest, ALL=1
  make test-disasters  real Kubernetes: all masters destroyed, one of three left, no quorum and no backup
  make real-chaos      real Kubernetes with random faults: RUNS=30 SEED=1
  make fuzz            the parsers: SECONDS=60
Measure (see docs/benchmarks.md):
  make bench-real      also bench-disaster, -outage, -transfer, -fleet, -snapshot, -objects, -replay, -line, -stop, -memory
Maintain:
  make docs            the site: build/site/index.html; docs-reference and docs-pictures regenerate tracked files
  make release         dist/: wheel, source, pex, manual pages, completions, SHA256SUMS
  make record-release  record new options, keys and host scripts, which later releases must keep
  make constraints     pin the newest Python packages for the tests
  make kubernetes-schema  regenerate the table of built-in kinds from Kubernetes' Go modules
endef
export HELP

.PHONY: help venv
help:
	@echo "$$HELP"

venv: $(VENV_READY)

$(VENV_READY): pyproject.toml tests/constraints.txt
	python3 -m venv .venv
	$(PIP) --no-compile --constraint tests/constraints.txt --editable '.[dev]'
	touch $@

$(PUBLISH_READY): $(VENV_READY)
	$(PIP) --no-compile --editable '.[publish]'
	touch $@

# --- The three test commands ---

.PHONY: check test e2e lint types unit shellcheck sim integration programs e2e-machine e2e-prepare
check: $(VENV_READY)
	@$(MAKE) --no-print-directory --jobs=2 lint types unit

# The integration tests spend much of their time waiting, while the simulator is CPU-bound.
test: check
	@$(MAKE) --no-print-directory --jobs=2 integration sim shellcheck

# Two cores can run one cluster at a time, and nothing beside it: a starved host fails the product's health checks.
# The hosts of an interrupted run restart with Docker, and would slow this run until its timeouts expire.
e2e: e2e-prepare
	@$(MAKE) --no-print-directory $(PUBLISH_READY) real-down lab-down
	@$(MAKE) --no-print-directory --jobs=1 e2e-machine lab-test real-kubeadm real-kublr real-external-etcd

lint: $(VENV_READY)
	.venv/bin/ruff check .
	.venv/bin/ruff format --check .
	.venv/bin/lint-imports --no-logo --no-cache

types: $(VENV_READY)
	.venv/bin/mypy

unit: $(VENV_READY)
	$(PYTEST) -n 2 --dist worksteal tests/unit

shellcheck: $(VENV_READY)
	.venv/bin/python -m tools.shellcheck

sim: $(VENV_READY)
	$(PYTEST) -n 2 --dist worksteal tests/sim

programs:
	@sh tests/integration/programs.sh

integration: $(VENV_READY) programs
	$(PYTEST) -n 4 --dist loadfile -m 'not e2e and not soak' tests/integration

e2e-prepare:
	@sh tests/e2e/prepare.sh

# The demo runs separately, because probes in other tests would mistake its processes for their own host's.
e2e-machine: $(PUBLISH_READY)
	$(PYTEST) -n 2 --dist loadfile -m 'e2e and not soak' --ignore tests/integration/demo tests/integration
	$(PYTEST) -n 2 tests/integration/demo
	$(PYTEST) -m 'not soak' tests/e2e/test_*.py

# --- Soak runs ---

.PHONY: simulate simulate-all test-shells test-versions
RUNS ?= 1000
simulate: $(VENV_READY)
	.venv/bin/python -m tests.sim $(RUNS)

simulate-all: $(VENV_READY)
	$(PYTEST) -n 2 tests/sim --all-points

test-shells: $(VENV_READY) programs
	$(PYTEST) -n 3 --dist worksteal --every-shell -m 'not e2e and not soak' tests/integration/templates

test-versions: $(VENV_READY) programs
	$(PYTEST) -n 2 --dist loadfile -m soak tests/integration

# --- Maintenance ---

.PHONY: constraints kubernetes-schema record-release release
# Without pins, a new release of any package could fail the tests of a commit that passed the day before.
constraints:
	python3 -m venv .cache/newest
	.cache/newest/bin/pip install --quiet --disable-pip-version-check '.[dev]'
	.cache/newest/bin/pip freeze --exclude etcd-orchestrator >tests/constraints.txt
	rm -r .cache/newest

record-release: $(VENV_READY)
	.venv/bin/python -m tools.release

# Needs Go and a Go module proxy.
kubernetes-schema: $(VENV_READY)
	.venv/bin/python -m tools.schema

# The build is reproducible. The .pex runs on Linux with this CPU architecture and any of these Python versions.
PEX_PYTHONS := 11 12 13 14
PEX_PLATFORMS = $(foreach minor,$(PEX_PYTHONS),--platform linux_$(shell uname -m)-cp-3.$(minor).0-cp3$(minor))
release: export SOURCE_DATE_EPOCH = $(shell git log -1 --format=%ct)
release: $(PUBLISH_READY)
	rm -rf dist
	.venv/bin/python -m build --outdir dist
	.venv/bin/python -m tools.docs.share dist/orchestrator-share.tar.gz
	.venv/bin/pex --constraints tests/constraints.txt $(PEX_PLATFORMS) --python-shebang '/usr/bin/env python3' \
		--script orchestrator --output-file dist/orchestrator.pex "$$(echo dist/*.whl)[age]"
	cd dist && sha256sum -- * >SHA256SUMS

include tests/e2e/lab/lab.mk
include tests/e2e/real/real.mk
include tests/fuzz/fuzz.mk
include tools/bench/bench.mk
include tools/demo/demo.mk
include tools/docs/docs.mk
