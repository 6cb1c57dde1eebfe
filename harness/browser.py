"""Render pages with Debian's headless Chromium."""

import subprocess
import tempfile
from pathlib import Path

TIMEOUT_S = 300


def chromium(page: Path, *options: str) -> subprocess.CompletedProcess[str]:
    """Open a local file in Chromium. The page's console messages and errors go to stderr."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        return subprocess.run(
            [
                "chromium",
                "--headless",
                "--no-sandbox",  # the sandbox is unavailable to root and in containers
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
            timeout=TIMEOUT_S,
        )
