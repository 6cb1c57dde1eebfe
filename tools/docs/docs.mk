.PHONY: docs docs-reference docs-pictures
docs-reference: $(VENV_READY)
	.venv/bin/python -m tools.docs

docs: $(PUBLISH_READY)
	.venv/bin/python -m sphinx -q -W -c tools/docs/site . build/site
	@echo "open build/site/index.html"

# Runs a demo restore, and needs Debian's Chromium for the screenshot of the report. The README's pictures, and
# the samples of a restore and its undo, need real Kubernetes, and so root and Docker.
docs-pictures: $(VENV_READY)
	.venv/bin/python -m tools.docs.pictures
	.venv/bin/python -m tools.docs.real_pictures
