# `make` lists the targets. Each installs its Python packages into .venv.
VENV_READY := .venv/.ready
PUBLISH_READY := .venv/.publish-ready
PIP := .venv/bin/python -m pip install --quiet --disable-pip-version-check
PYTEST := .venv/bin/python -m pytest -q
# Without bytecode, each of hundreds of processes would compile the same modules again.
unexport PYTHONDONTWRITEBYTECODE
# A prerequisite that renews the virtual environment $1 if PYTHON= names another Python than it has.
if_other_python = $(shell PYTHON="$(PYTHON)" sh tools/venv.sh differs $1 && echo other-python)

define HELP
Test (see tests/README.md; PYTHON= chooses the Python):
  make check           ruff, mypy and the unit tests; needs only Python
  make test            check, shellcheck, the simulator and the integration tests; Linux, no root, no Docker
  make e2e             the installed wheel, and restores of real Kubernetes; needs root, and says what it installs
  make e2e-full        what is too slow for CI: faults, other layouts, other etcd versions, upgrades; STAGES=full-lab
  make coverage        lines and branches that the unit tests and the simulator miss; TESTS= chooses others
Try:
  make demo            a small cluster on this machine, damaged, restored and rolled forward; no root, no Docker
  make lab-up          Kublr with stand-ins, in Docker; lab-reset, lab-down
  make real-up         real Kubernetes in Docker: LAYOUT=kublr, KUBERNETES=newest, ADDONS=yes, DISKS=yes; real-down
Soak:
  make simulate        random crashes on simulated hosts: RUNS=1000; simulate-all has a fault at every point
  make test-shells     every host script with dash, bash and busybox
  make real-chaos      real Kubernetes with random faults: RUNS=30 SEED=1
  make real-soak       check on generated faults in files and flags: RUNS=30 SEED=1
  make fuzz            the parsers: SECONDS=60
Measure (see docs/benchmarks.md):
  make bench-commands  CPU time and memory of the commands, at two sizes; TEAMS=30 is a quick try
  make bench-real      the outage of a restore; also bench-disks, -transfer, -objects, -plan, -wal
  make bench-services  failed requests to Services, against a manual restore
  make bench-disaster  recovery from a lost quorum, against a script: MASTERS=1 DOWN_S=70; MS=100 adds a delay
  make bench-wide      many workers behind a bastion, over a thin and a fast uplink: WORKERS=24 MS=100 MBIT_S=0.5
Maintain:
  make docs            the site: build/site/index.html; docs-reference and docs-pictures regenerate tracked files
  make dist            dist/: wheel, source, pex, manual pages, completions, SHA256SUMS
  make release         the same, if every stage of e2e-full has passed on this code
  make record-release  record new host scripts, which later releases must recognize
  make constraints     pin the newest Python packages for the tests
  make kubernetes-schema  regenerate the table of built-in kinds from Kubernetes' Go modules
endef
export HELP

.PHONY: help venv other-python needs-linux
help:
	@echo "$$HELP"

venv: $(VENV_READY)

needs-linux:
	@[ "$$(uname -s)" = Linux ] || { \
		printf 'error: make %s needs Linux, and this is %s\nnext: make check\n' "$(MAKECMDGOALS)" "$$(uname -s)" >&2; \
		exit 64; }

$(VENV_READY): pyproject.toml tests/constraints.txt $(call if_other_python,.venv)
	@sh tools/venv.sh create .venv
	$(PIP) --no-compile --constraint tests/constraints.txt --editable '.[dev]'
	touch $@

$(PUBLISH_READY): $(VENV_READY)
	$(PIP) --no-compile --editable '.[publish]'
	touch $@

# --- Without root ---

.PHONY: check test lint types unit unit-first unit-second shellcheck sim coverage integration programs
check: $(VENV_READY)
	@$(MAKE) --no-print-directory --jobs=3 unit lint types

# The integration tests spend much of their time waiting, while the simulator and shellcheck are CPU-bound.
test: needs-linux programs check
	@$(MAKE) --no-print-directory --jobs=2 integration sim shellcheck

lint: $(VENV_READY)
	.venv/bin/ruff check .
	.venv/bin/ruff format --check .
	.venv/bin/lint-imports --no-logo --no-cache

types: $(VENV_READY)
	.venv/bin/mypy

# Two halves are faster than xdist, whose workers each collect all tests and report every one.
FIRST_HALF := $(addprefix tests/unit/core/,backups changes checks diagnosis hosts inventory monitor objects plans replay report)
unit: unit-first unit-second

unit-first: $(VENV_READY)
	$(PYTEST) -m 'not full' $(FIRST_HALF)

unit-second: $(VENV_READY)
	$(PYTEST) -m 'not full' $(addprefix --ignore=,$(FIRST_HALF)) tests/unit

shellcheck: programs
	.venv/bin/python -m tests.shellcheck

sim: $(VENV_READY)
	$(PYTEST) -n 2 --dist worksteal -m 'not full' tests/sim

# There is no threshold. Commands that a test starts as processes are not measured.
TESTS := tests/unit tests/sim
coverage: $(VENV_READY)
	$(PYTEST) -n 2 --dist worksteal -m 'not e2e and not full' --cov=orchestrator --cov-branch \
		--cov-report=term-missing:skip-covered $(TESTS)

programs: $(VENV_READY)
	@.venv/bin/python -m harness.programs

# e2e-wheel runs the comparison with ssh, on the asyncssh that users get.
integration: programs
	$(PYTEST) -n 4 --dist loadfile -p tests.integration.slow_first --durations=10 -m 'not e2e and not full' \
		--ignore tests/integration/ssh/test_openssh.py tests/integration

# --- With root ---

.PHONY: test-as-user e2e e2e-prepare e2e-images e2e-wheel e2e-loopback e2e-kublr e2e-kubeadm
WHEEL := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/orchestrator-wheel
SLOWEST := --durations=0 --durations-min=5

test-as-user:
	@sh .ci/test-as-user

e2e: e2e-prepare
	@sh .ci/stages e2e-images e2e-wheel e2e-loopback e2e-kublr e2e-kubeadm

e2e-prepare:
	@sh tests/e2e/prepare.sh

# The hosts of an interrupted run restart with Docker, and would slow this run until its timeouts expire.
e2e-images: programs real-down lab-down
	@.venv/bin/python -m harness.real images

e2e-wheel: programs
	@sh tests/e2e/wheel.sh "$(WHEEL)"

e2e-loopback: programs
	$(PYTEST) -n 2 --dist loadfile $(SLOWEST) -m 'e2e and not full' tests/integration
	$(PYTEST) $(SLOWEST) -m 'not full' tests/e2e/loopback

e2e-kublr e2e-kubeadm: $(VENV_READY)
	LAYOUT=$(@:e2e-%=%) LAPTOP_PROGRAM="$(WHEEL)/venv/bin/orchestrator" \
		$(PYTEST) $(SLOWEST) tests/e2e/real/stories/test_$(@:e2e-%=%).py

.PHONY: e2e-full full-other-linux full-loopback full-backup-years full-manual-restores full-lab full-newest
.PHONY: full-addons full-disks full-kubeadm full-disasters full-upgrade full-kublr full-external-etcd
FULL_STAGES := full-lab full-newest full-kubeadm full-disasters full-addons full-disks full-upgrade full-kublr
FULL_STAGES += full-external-etcd full-loopback full-backup-years full-manual-restores full-other-linux
STAGES := $(FULL_STAGES) dist
e2e-full: $(VENV_READY)
	@sh tests/e2e/prepare.sh full
	@sh .ci/stages e2e-images $$(.venv/bin/python -m tools.stages order $(STAGES))

$(FULL_STAGES): PYTEST += -p tests.support.resume

full-other-linux: programs
	@git diff --quiet HEAD -- ':!tests/stages.txt' || { echo "error: this stage tests a clone, so commit first" >&2; exit 1; }
	.venv/bin/python -m tests.e2e.other_linux make programs demo shellcheck

# The demo runs separately, because probes in other tests would mistake its processes for their own host's.
# xdist would start with the files that have the most tests, and end with the slowest file alone.
full-loopback: $(PUBLISH_READY) programs
	$(PYTEST) -n 4 --dist loadfile --no-loadscope-reorder $(SLOWEST) -m full --ignore tests/integration/demo \
		tests/e2e/loopback tests/integration tests/unit/core/diagnosis tests/sim
	$(PYTEST) -n 2 $(SLOWEST) tests/integration/demo
	$(PYTEST) $(SLOWEST) tests/e2e/test_*.py

full-backup-years: programs
	$(PYTEST) $(SLOWEST) tests/e2e/backup_years

full-manual-restores: programs
	$(PYTEST) -n 3 $(SLOWEST) tests/e2e/manual_restores

full-lab: programs
	$(PYTEST) $(SLOWEST) tests/e2e/lab

# Go needs a quarter of an hour to build these versions, once.
full-newest: $(VENV_READY)
	LAYOUT=newest KUBERNETES=newest $(PYTEST) $(SLOWEST) tests/e2e/real/stories/test_newest.py

full-kublr: $(VENV_READY)
	LAYOUT=kublr $(PYTEST) $(SLOWEST) tests/e2e/real/kublr tests/e2e/real/test_init.py

full-addons: $(VENV_READY)
	ADDONS=yes $(PYTEST) $(SLOWEST) tests/e2e/real/addons
	ADDONS=yes CNPG=1.25.1 $(PYTEST) $(SLOWEST) tests/e2e/real/addons -k 'switchover or starts_first'

full-disks: $(VENV_READY)
	DISKS=yes $(PYTEST) $(SLOWEST) -rP tests/e2e/real/disks -k 'not killed'
	DISKS=yes LAYOUT=kublr $(PYTEST) $(SLOWEST) -rP tests/e2e/real/disks -k killed

full-upgrade: $(VENV_READY)
	LAYOUT=kubeadm KUBERNETES=oldest $(PYTEST) $(SLOWEST) tests/e2e/real/upgrade

full-external-etcd: $(VENV_READY)
	LAYOUT=hybrid $(PYTEST) $(SLOWEST) tests/e2e/real/test_round_trip.py

# test_round_trip.py runs in full-external-etcd instead.
full-kubeadm: $(VENV_READY)
	LAYOUT=kubeadm ETCD=3.6.16 $(PYTEST) $(SLOWEST) tests/e2e/real/test_*.py --deselect tests/e2e/real/test_round_trip.py

full-disasters: $(VENV_READY)
	LAYOUT=kubeadm ETCD=3.6.16 $(PYTEST) $(SLOWEST) tests/e2e/real/disasters

# --- Soak runs ---

.PHONY: simulate simulate-all test-shells
RUNS ?= 1000
simulate: $(VENV_READY)
	.venv/bin/python -m tests.sim $(RUNS)

simulate-all: $(VENV_READY)
	$(PYTEST) -n 2 tests/sim --all-points

test-shells: programs
	$(PYTEST) -n 3 --dist worksteal --every-shell -m 'not e2e and not full' tests/integration/templates

# --- Maintenance ---

.PHONY: constraints kubernetes-schema record-release release dist
# Without pins, a new release of any package could fail the tests of a commit that passed the day before.
constraints:
	@sh tools/venv.sh create .cache/newest
	.cache/newest/bin/pip install --quiet --disable-pip-version-check '.[dev]'
	.cache/newest/bin/pip freeze --exclude etcd-orchestrator >tests/constraints.txt
	rm -r .cache/newest

record-release: $(VENV_READY)
	.venv/bin/python -m tools.release

# Needs Go and a Go module proxy.
kubernetes-schema: $(VENV_READY)
	.venv/bin/python -m tools.schema

release: $(VENV_READY)
	@.venv/bin/python -m tools.stages check $(FULL_STAGES)
	@$(MAKE) --no-print-directory dist

# The build is reproducible.
dist: export SOURCE_DATE_EPOCH = $(shell git log -1 --format=%ct)
dist: $(PUBLISH_READY)
	.venv/bin/mypy --platform darwin
	rm -rf dist
	.venv/bin/python -m build --outdir dist
	.venv/bin/python -m tools.docs.share dist/orchestrator-share.tar.gz
	.venv/bin/python -m tools.executable dist/*.whl dist/orchestrator.pex
	.venv/bin/python dist/orchestrator.pex restore --help >/dev/null
	cd dist && sha256sum -- * >SHA256SUMS

include harness/lab/lab.mk
include tests/e2e/real/real.mk
include tests/fuzz/fuzz.mk
include tools/bench/bench.mk
include tools/demo/demo.mk
include tools/docs/docs.mk
