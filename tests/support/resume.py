"""A pytest plugin for `make e2e-full`: skip what has passed on this code, and begin with the last failures."""

import hashlib
import os
import posixpath
import re
from functools import cache

import grimp
import pytest

from tools.stages import hash_of, read_digests

_VARIANT = ("LAYOUT", "KUBERNETES", "ETCD", "CNPG", "ADDONS", "DISKS", "OLD_ETCD", "LAPTOP_PROGRAM")
"""One test runs with several values of these."""


def pytest_configure(config):
    config.pluginmanager.register(PassedTests(config))


class PassedTests:
    def __init__(self, config):
        self._cache = config.cache
        self._root = config.rootpath
        self._digests = read_digests(config.rootpath)
        self._imports = grimp.build_graph("tests", "tools", cache_dir=None)
        self._hash = cache(self._hash_of_file)
        self._running = set()

    def _hash_of_file(self, path):
        """Hash the test, its conftests, its package's helpers and data, and whatever those import or name."""
        directory = f"{posixpath.dirname(path)}/"
        files = {path}
        for name in self._digests:
            parent, _, base = name.rpartition("/")
            is_conftest = base == "conftest.py" and path.startswith(f"{parent}/")
            is_helper = f"{parent}/" == directory and not base.startswith("test_")
            is_data = name.startswith(directory) and not name.endswith((".py", ".md"))
            if is_conftest or is_helper or is_data:
                files.add(name)
        for module in self._imports.modules & {name.removesuffix(".py").replace("/", ".") for name in files}:
            for imported in self._imports.find_upstream_modules(module):
                stem = imported.replace(".", "/")
                files |= {f"{stem}.py", f"{stem}/__init__.py"}
                if imported.startswith("tools."):  # They have scripts and data.
                    files.add(f"{posixpath.dirname(stem)}/" if stem.count("/") > 1 else stem)
        return hash_of(self._digests, files.union(self._named_in(files)))

    def _named_in(self, files):
        sources = (name for name in files & self._digests.keys() if name.startswith("tests/") and name.endswith(".py"))
        words = set(re.findall(r"[\w.-]+", "".join((self._root / name).read_text() for name in sources)))
        if "tools/docs/" in files:
            yield from ("docs/", "README.md", "CHANGELOG.md")
        for name in self._digests:
            word = name.removesuffix(".py").replace("/", ".") if name.endswith(".py") else posixpath.basename(name)
            if word in words:
                yield name

    def _entry(self, test):
        variant = [os.environ.get(name, "") for name in _VARIANT]
        key = hashlib.sha256(repr((test, variant)).encode()).hexdigest()
        return f"passed/{key}", self._hash(test.partition("::")[0])

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, config, items):
        if not items:
            raise pytest.UsageError("this stage selects no test")
        results = {}
        for item in items:
            key, current = self._entry(item.nodeid)
            stored = self._cache.get(key, None)
            results[item] = "passed" if stored == current else stored
        config.hook.pytest_deselected(items=[item for item in items if results[item] == "passed"])
        # Whole files move, because the tests of a file may depend on their order.
        failed = {item.path for item in items if results[item] == "failed"}
        items[:] = sorted((item for item in items if results[item] != "passed"), key=lambda one: one.path not in failed)

    def pytest_runtest_logreport(self, report):
        key, current = self._entry(report.nodeid)
        if report.failed:
            self._running.discard(key)
            self._cache.set(key, "failed")
        elif report.when == "call" and report.passed:
            self._running.add(key)
        elif report.when == "teardown" and key in self._running:
            self._cache.set(key, current)

    def pytest_sessionfinish(self, session, exitstatus):
        if exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
            session.exitstatus = pytest.ExitCode.OK
