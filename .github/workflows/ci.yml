# `make demo` and `make test` as a newcomer runs them, and the other suites of .ci/run in parallel jobs.
# This workflow has never run: only actionlint has checked it.
name: CI
on: [push, pull_request]
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true
env:
  CARGO_INCREMENTAL: "0"
jobs:
  two-commands:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, macos-15]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.10"
      # The toolchain of rust-toolchain.toml, before the cache takes its version for a key.
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
      - run: make demo
      - run: make test

  suites:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: lint, suites: lint fuzz }
          - { name: simulation, suites: simulation --except simulation/sample }
          - { name: languages, suites: kotlin swift go node packages demo }
          - { name: browser, suites: browser }
          - { name: shipped, suites: shipped }
          # Whatever no other job names, so that a new suite cannot be forgotten.
          - { name: rest, suites: rest --except lint fuzz simulation kotlin swift go node packages demo browser shipped }
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # .ci/run installs Debian's packages. The network lab and mmdebstrap need root with namespaces and mounts.
    container:
      image: rust:1.98-bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          # Released versions are built from their commits.
          fetch-depth: 0
      - name: Test in place
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          echo "CARGO_TARGET_DIR=$GITHUB_WORKSPACE/target" >>"$GITHUB_ENV"
          apt-get update -q
          rustup toolchain install
      # Debian's Go and Node.js are too old.
      - uses: actions/setup-go@v6
        with:
          go-version-file: go/go.mod
          cache: false
      - uses: actions/setup-node@v5
        with:
          node-version: 20
          package-manager-cache: false
      - uses: actions/cache@v4
        with:
          path: ~/.cache/dtt/tools
          key: tools-${{ hashFiles('tools/tool', 'Cargo.lock') }}
          restore-keys: tools-
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.name }}
          cache-directories: |
            ~/.cache/dtt/ccache
            ~/.cache/dtt/released
            ~/.m2/repository
      - run: .ci/run ${{ matrix.suites }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.name }}
          path: target/test
      - if: matrix.name == 'shipped'
        uses: actions/upload-artifact@v4
        with:
          name: dtt
          if-no-files-found: error
          path: |
            target/python/wheels/*.whl
            target/c-tests-release/tree/**
