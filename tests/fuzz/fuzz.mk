# Hostile bytes for the snapshot reader, then hostile words for the parsers of what hosts say, for as long as it is told
# each; atheris is installed for this alone.
SECONDS ?= 60
FUZZ_READY := .venv/.fuzz-ready
$(FUZZ_READY): $(VENV_READY)
	.venv/bin/pip install --quiet --disable-pip-version-check 'atheris>=2.3'
	@touch $@

.PHONY: fuzz
fuzz: $(FUZZ_READY)
	@mkdir -p .fuzz/snapshots
	cd .fuzz && ../.venv/bin/python -m tests.fuzz.snapshots -max_total_time=$(SECONDS) snapshots ../tests/fuzz/corpus
	cd .fuzz && ../.venv/bin/python -m tests.fuzz.hosts -max_total_time=$(SECONDS) hosts
