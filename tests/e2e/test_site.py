"""`make docs` builds every page into the site without a warning."""

import subprocess
import sys
from pathlib import Path

from tools.docs.markdown import ALL_PAGES, ROOT, name_of


def test_site_has_every_page(tmp_path: Path) -> None:
    command = ["-m", "sphinx", "-q", "-W", "-c", "tools/docs/site", ".", str(tmp_path)]
    subprocess.run([sys.executable, *command], cwd=ROOT, check=True)
    for page in ALL_PAGES:
        assert (tmp_path / name_of(page)).with_suffix(".html").exists()
    assert "toctree-l1" in (tmp_path / "index.html").read_text()
    assert "outage" in (tmp_path / "searchindex.js").read_text()
