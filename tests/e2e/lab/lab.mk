# The Docker lab, for tests and for trying things out. Set LAB and LAB_SUBNET to run a second lab next to the default.
.PHONY: lab-up lab-down lab-reset
lab-up lab-down lab-reset: $(VENV_READY)
	@.venv/bin/python -m tests.e2e.lab $(@:lab-%=%)

# The core tests. Starts a lab and removes it afterwards, unless it was already running.
.PHONY: lab-test
lab-test: $(VENV_READY)
	$(PYTEST) -m 'not faults and not paths' --durations=0 --durations-min=5 tests/e2e/lab

# Faults and the recovery from them. These tests are slow, and each runs on a freshly reset lab.
.PHONY: test-faults test-paths
test-faults: $(VENV_READY)
	$(PYTEST) -m faults tests/e2e/lab

# Every documented path, each end to end: the manual restore, backups, schedules, other distributions.
test-paths: e2e-prepare $(VENV_READY)
	$(PYTEST) -m paths --durations=0 --durations-min=5 tests/e2e/lab
