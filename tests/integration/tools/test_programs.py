"""Which programs the demo and the tests take. PATH has no package manager here, so nothing is downloaded."""

from __future__ import annotations

from pathlib import Path

import pytest

from tools import programs


@pytest.fixture(autouse=True)
def _bare_machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", f"{tmp_path}/first bin:{tmp_path}/second bin")
    for name, path in {"CACHE": "cache", "UNPACKED": "cache/bin", "CONDA_ETCD": "cache/conda/bin"}.items():
        monkeypatch.setattr(programs, name, tmp_path / path)


def install(directory: Path, version: str, *names: str) -> Path:
    directory.mkdir(parents=True)
    for name in names:
        (directory / name).write_text(f"#!/bin/sh\necho '{name} Version: {version}'\n")
        (directory / name).chmod(0o755)
    return directory


def test_etcd_on_path_is_preferred_unless_it_has_no_etcdutl(tmp_path: Path) -> None:
    old = install(tmp_path / "first bin", "3.4.23", "etcd", "etcdctl")
    assert (programs.find_etcd(), programs.provide_etcd(needs_etcdutl=False)) == (None, old)
    debian = programs.debian_etcd_directory(programs.DEFAULT_ETCD)
    install(debian, programs.DEFAULT_ETCD, *programs.ETCD_PROGRAMS)
    assert programs.provide_etcd() == debian
    own = install(tmp_path / "second bin", "3.6.4", *programs.ETCD_PROGRAMS)
    assert (programs.provide_etcd(), programs.etcd_version(own)) == (own, "3.6.4")


def test_error_says_why_nothing_was_downloaded_and_what_to_install() -> None:
    reasons = r"(?s)apt-get.*neither micromamba nor conda.*\nnext: "
    with pytest.raises(programs.MissingProgramError, match=f"{reasons}unpack a release of etcd"):
        programs.provide_etcd()
    with pytest.raises(programs.MissingProgramError, match=f"{reasons}install what Debian calls shellcheck$"):
        programs.provide("shellcheck")
