"""Debian's Chromium without a window: what a page looks like, and what it says."""

from __future__ import annotations

import subprocess
import tempfile
from pathlib import Path

WITHIN_S = 300


def chromium(page: Path, *options: str) -> subprocess.CompletedProcess[str]:
    """Open a page of this machine. Its console and errors are on standard error."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        return subprocess.run(
            [
                "chromium",
                "--headless",
                "--no-sandbox",  # root and containers have none
                "--disable-gpu",
                "--hide-scrollbars",
                "--enable-logging=stderr",
                f"--user-data-dir={profile}",
                *options,
                page.absolute().as_uri(),
            ],
            capture_output=True,
            text=True,
            check=True,
            timeout=WITHIN_S,
        )
