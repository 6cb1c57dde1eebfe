# make demo            run the whole scenario: a cluster starts, breaks, is restored and rolled forward (Linux only)
# make demo DEMO=...   with options: --keep, --no-namespaces, --keys N, --folder FOLDER, --help
# make demo-clean      remove everything that the demo left behind
DEMO_FOLDER := .demo
DEMO_PYTHON := $(DEMO_FOLDER)/venv/bin/python
PYTHON ?= python3

.PHONY: demo demo-clean demo-needs-linux
demo: $(DEMO_FOLDER)/venv/ready
	@PYTHONPYCACHEPREFIX="$$PWD/$(DEMO_FOLDER)/cache/python" $(DEMO_PYTHON) -m tools.demo $(DEMO)

demo-needs-linux:
	@[ "$$(uname -s)" = Linux ] || { echo "error: the demo needs Linux, and this is $$(uname -s)" >&2; exit 64; }

# Package caches also stay inside the demo's directory.
$(DEMO_FOLDER)/venv/ready: pyproject.toml | demo-needs-linux
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 11) and "error: Python 3.11 or newer is needed; next: make demo PYTHON=python3.11")'
	@echo "Installing the Python packages into $(DEMO_FOLDER)/venv: once, about a minute."
	@$(PYTHON) -m venv $(DEMO_FOLDER)/venv
	@$(DEMO_PYTHON) -m pip install --quiet --disable-pip-version-check --cache-dir $(DEMO_FOLDER)/cache/pip --editable .
	@touch $@

# The hosts' files may be in a temporary directory behind a symlink: see paths.py.
demo-clean:
	@hosts=$$(readlink $(DEMO_FOLDER)/hosts); case $${hosts##*/} in orchestrator-demo-hosts-*) rm -rf "$$hosts" ;; esac
	rm -rf $(DEMO_FOLDER)
