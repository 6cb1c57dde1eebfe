#!/bin/sh
# wheel.sh DIRECTORY: installs the wheel as `pipx install .` does, with the newest dependencies, into DIRECTORY/venv.
# Then tests its command line, compatibility and SSH configuration, in a copy of the tests that has no source beside it.
set -eu
checkout=$(cd "$(dirname "$0")/../.." && pwd)
rm -rf "$1"
mkdir -p "$1"
cd "$1"

"$checkout/.venv/bin/python" -m build --wheel --no-isolation --outdir . "$checkout" >/dev/null
"$checkout/.venv/bin/python" -m venv venv
venv/bin/pip install --quiet --disable-pip-version-check ./*.whl
# Only the test runner is pinned. pip leaves the packages above as they are.
grep -iE '^(pytest|pytest-asyncio|pytest-xdist|hypothesis)==' "$checkout/tests/constraints.txt" >runner.txt
venv/bin/pip install --quiet --disable-pip-version-check --no-compile --requirement runner.txt
venv/bin/pip freeze | grep -iE '^(asyncssh|cryptography|pydantic|rich|typer)=='

for name in tests harness tools docs templates CHANGELOG.md pyproject.toml; do
    cp -r "$checkout/$name" .
done
ln -s "$checkout/.cache" .cache
# A newer dependency's deprecation warning breaks nothing for a user.
venv/bin/python -m pytest -q -n 2 --override-ini filterwarnings= -m 'not full' \
    tests/integration/ssh/test_openssh.py tests/integration/ssh/test_login.py \
    tests/e2e/test_installed_commands.py tests/unit/test_compatibility.py \
    tests/unit/cli/test_help.py tests/unit/cli/test_repeated_options.py \
    tests/integration/cli/test_imports.py::test_help_and_version_load_nothing_heavy \
    tests/integration/cli/test_imports.py::test_completion_loads_nothing_heavy
