# Calls the same make targets as .ci/run, and each week those of `make e2e-full`.
# actionlint accepts this file, but it has never run on GitHub.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: make test PYTHON=python3.15

  macos: # untested: the unit tests have never run on a Mac
    runs-on: macos-15
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: make unit PYTHON=python3.15

  e2e:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false # the build runs as root, with a cache of its own
      # Without micromamba, Go would need a quarter of an hour to build Kubernetes.
      - uses: mamba-org/setup-micromamba@v3
      # The tests create users, who must be able to run the programs in the checkout.
      - run: chmod o+x "$HOME"
      - run: sudo env "PATH=$PATH" make e2e

  full:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    strategy:
      fail-fast: false
      matrix:
        stage:
          - full-lab
          - full-newest
          - full-kubeadm
          - full-disasters
          - full-addons
          - full-disks
          - full-upgrade
          - full-kublr
          - full-external-etcd
          - full-loopback
          - full-backup-years
          - full-manual-restores
          - full-other-linux
          - dist
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the upgrade's tests install the last release from the history
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false # the build runs as root, with a cache of its own
      # Without micromamba, Go would need a quarter of an hour to build Kubernetes.
      - uses: mamba-org/setup-micromamba@v3
      # The tests create users, who must be able to run the programs in the checkout.
      - run: chmod o+x "$HOME"
      - name: Make Debian's etcd 3.4 available, but install nothing from Debian
        run: |
          sudo apt-get update
          sudo apt-get install --yes debian-archive-keyring
          sudo cp /usr/share/keyrings/debian-archive-keyring.gpg /etc/apt/trusted.gpg.d/
          printf 'Package: *\nPin: release o=Debian\nPin-Priority: -1\n' | sudo tee /etc/apt/preferences.d/debian
          echo 'deb http://deb.debian.org/debian bookworm main' | sudo tee /etc/apt/sources.list.d/debian.list
      - run: sudo env "PATH=$PATH" make e2e-full STAGES=${{ matrix.stage }}
