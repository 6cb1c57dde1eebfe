#!/bin/sh
# venv.sh create DIRECTORY:  creates a virtual environment with $PYTHON, or else with a suitable Python on PATH.
# venv.sh differs DIRECTORY: succeeds if PYTHON is set, and is not the Python of that environment.
set -eu
directory=$2

fail() {
    echo "error: $1" >&2
    echo "next: $2" >&2
    exit 64
}

is_new_enough() {
    "$1" -c 'import sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null
}

identity() {
    "$1" -c 'import sys; print(sys.base_prefix, sys.version)' 2>/dev/null
}

differs() {
    [ "$(identity "$1")" != "$(identity "$directory/bin/python")" ]
}

create_with_one_of() {
    without_pip=
    for python in "$@"; do
        is_new_enough "$python" || continue
        if ! differs "$python" && [ -e "$directory/bin/pip" ]; then
            return
        fi
        if "$python" -c 'import ensurepip' 2>/dev/null; then
            exec "$python" -m venv --clear "$directory"
        fi
        without_pip=$python
    done
    if [ -n "$without_pip" ]; then # Debian and Ubuntu package it separately
        package=$("$without_pip" -c 'import sys; print("python3.%d-venv" % sys.version_info.minor)')
        fail "$without_pip cannot create a virtual environment" "sudo apt-get update && sudo apt-get install $package"
    fi
    fail "Python 3.15 or newer is needed; tried: $*" "install one, or add PYTHON=/its/path to the make command"
}

if [ "$1" = differs ]; then
    [ -n "${PYTHON:-}" ] && differs "$PYTHON"
elif [ -n "${PYTHON:-}" ]; then
    create_with_one_of "$PYTHON"
elif ! is_new_enough "$directory/bin/python" || [ ! -e "$directory/bin/pip" ]; then
    create_with_one_of python3 python3.15 python
fi
