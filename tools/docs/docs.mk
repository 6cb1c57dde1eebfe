.PHONY: docs docs-reference docs-pictures
docs-reference: $(VENV_READY)
	.venv/bin/python -m tools.docs

docs: $(VENV_READY)
	.venv/bin/sphinx-build -q -W -c tools/docs/site . build/site
	@echo "open build/site/index.html"

# A restore of the demo, and Debian's Chromium for the report and the site.
docs-pictures: docs packages
	.venv/bin/python -m tools.docs.pictures
