# The same as everywhere: .ci/run on a clean checkout. The optimized wheel and library are kept as artifacts.
name: CI
on: [push, pull_request]
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          # tools/test/mixed builds released versions from their commits.
          fetch-depth: 0
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/dtt/tools
            ~/.cargo/registry
          key: ${{ runner.os }}-${{ hashFiles('Cargo.lock', 'rust-toolchain.toml', 'tools/tool') }}
      - run: sudo --preserve-env=CI env "PATH=$PATH" "HOME=$HOME" bash .ci/run
      - uses: actions/upload-artifact@v4
        with:
          name: dtt
          if-no-files-found: error
          path: |
            ~/.cache/dtt/checkout/target/python/wheels/*.whl
            ~/.cache/dtt/checkout/target/c-tests-release/tree/**

