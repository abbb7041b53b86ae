# `make demo` and `make test` as a newcomer runs them, and the short tier on each push. Nightly, also the long tier in parallel jobs,
# and the advisories against the locked crates.
# This workflow has never run: only actionlint has checked it.
name: CI
on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true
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
          python-version: "3.15"
      # On macOS, cc is Apple's clang, which knows C23.
      - if: runner.os == 'Linux'
        uses: ./.github/actions/build-tools
        with:
          tools: gcc
      # The least version that the README allows, before the cache takes the version for a key.
      - run: rustup toolchain install 1.100 --profile minimal --no-self-update && rustup default 1.100
      - uses: Swatinem/rust-cache@v2
      - run: make demo
      - run: make test

  short:
    uses: ./.github/workflows/suites.yml
    with:
      name: short

  advisories:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        manifest: [Cargo.toml, bindings/web/Cargo.toml]
    steps:
      - uses: actions/checkout@v5
      - run: tools/tool install cargo-deny
      - run: PATH=$(tools/tool path)$PATH cargo deny --locked --manifest-path ${{ matrix.manifest }} check advisories

  long:
    if: github.event_name == 'schedule'
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: lint, suites: lint/long fuzz }
          - { name: languages, suites: kotlin swift go node packages demo }
          - { name: browser, suites: browser }
          - { name: shipped, suites: shipped }
          - { name: install, suites: install }
          # Whatever no other job names, so that a new suite cannot be forgotten.
          - { name: rest, suites: long --except lint fuzz kotlin swift go node packages demo browser shipped install }
    uses: ./.github/workflows/suites.yml
    with:
      name: ${{ matrix.name }}
      suites: ${{ matrix.suites }}
