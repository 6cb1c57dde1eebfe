# Fuzz the snapshot reader, the WAL reader and the parsers of host output, each for the given time. Only this target
# installs atheris.
SECONDS ?= 60
FUZZ_READY := .venv/.fuzz-ready
$(FUZZ_READY): $(VENV_READY)
	.venv/bin/pip install --quiet --disable-pip-version-check 'atheris>=2.3'
	@touch $@

.PHONY: fuzz
fuzz: $(FUZZ_READY)
	@mkdir -p .fuzz/snapshots .fuzz/wal
	cd .fuzz && ../.venv/bin/python -m tests.fuzz.snapshots -max_total_time=$(SECONDS) snapshots ../tests/fuzz/corpus
	cd .fuzz && ../.venv/bin/python -m tests.fuzz.wal -max_total_time=$(SECONDS) wal
	cd .fuzz && ../.venv/bin/python -m tests.fuzz.hosts -max_total_time=$(SECONDS) hosts
