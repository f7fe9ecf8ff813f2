# Runs .ci/run, which has all the checks. This file only installs its tools and keeps its cache.
# The job `lint` repeats the fastest checks, so that they report within minutes.
# The file passes actionlint, but has not yet run on GitHub.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
    inputs:
      full:
        description: Run all simulation seeds, and skip nothing
        type: boolean

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: cargo fmt --all --check
      - run: .ci/markdown --check
      - run: cargo lint

  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    container:
      # .ci/run installs Debian's packages. On Ubuntu, Chromium is only a snap.
      image: rust:1-bookworm
      # Tests kill processes, which an init must reap. Chaos creates network namespaces, and
      # Chromium needs shared memory.
      options: --init --privileged --shm-size 1g
    env:
      HANSOM_CI_CACHE: /var/cache/hansom-ci
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false

      - name: Install Rust and system tools
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update
          apt-get install --yes --no-install-recommends python3-venv zstd
          rustup toolchain install

      - uses: actions/setup-node@v5
        with:
          node-version: 26

      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none

      - uses: actions/cache@v5
        with:
          path: |
            ${{ env.HANSOM_CI_CACHE }}
            /usr/local/cargo/registry
          key: ci-${{ hashFiles('rust-toolchain.toml') }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', '.ci/*') }}
          restore-keys: ci-${{ hashFiles('rust-toolchain.toml') }}-

      - run: .ci/run ${{ inputs.full && '--full' || '' }}
