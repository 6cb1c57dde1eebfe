"""Sphinx configuration: `make docs` builds the repository's pages into a searchable site.

The pages stay plain Markdown, so that GitHub can render them. The sidebar is made from docs/README.md.
"""

import posixpath
import shutil

from sphinx.application import Sphinx

from orchestrator import __version__
from tools.docs import markdown

project = "orchestrator"
release = version = __version__
extensions = ["myst_parser"]
root_doc = "README"
include_patterns = ["*.md", "docs/**.md", "tests/README.md", "harness/**README.md"]
myst_heading_anchors = 3
suppress_warnings = ["myst.xref_missing"]  # links to directories; tests/unit/test_docs.py checks all links
smartquotes = False  # smart quotes would turn the two hyphens of an option into a dash
html_theme = "furo"
html_title = f"orchestrator {__version__}"
html_copy_source = False
html_show_sourcelink = False
html_show_copyright = False


def _add_contents(app: Sphinx, page: str, source: list[str]) -> None:
    if page != root_doc:
        return
    source[0] += "\n```{toctree}\n:hidden:\n\ndocs/README\n```\n"
    for title, text in markdown.sections(markdown.read(app.srcdir / "docs/README.md")).items():
        pages = "\n".join(posixpath.normpath(f"docs/{link}") for link in markdown.links(text))
        source[0] += f"\n```{{toctree}}\n:caption: {title}\n:hidden:\n\n{pages}\n```\n"


def _add_front_page(app: Sphinx, error: Exception | None) -> None:
    if error is None:
        shutil.copy(app.outdir / f"{root_doc}.html", app.outdir / "index.html")


def setup(app: Sphinx) -> None:
    app.connect("source-read", _add_contents)
    app.connect("build-finished", _add_front_page)
