# One call of .ci/run, for ci.yml.
name: Suites
on:
  workflow_call:
    inputs:
      name:
        type: string
        required: true
      suites:
        description: The arguments of .ci/run. Without any, it runs the short tier.
        type: string
        default: ""
permissions:
  contents: read
jobs:
  suites:
    name: ${{ inputs.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # .ci/run installs Debian's packages. The network lab and mmdebstrap need root with namespaces and mounts.
    container:
      image: rust:1.100-bookworm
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
      # Debian's Python, Java, Go and Node.js are too old.
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: actions/setup-go@v6
        with:
          go-version-file: go/go.mod
          cache: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          package-manager-cache: false
      - uses: ./.github/actions/build-tools
        with:
          tools: gcc cmake maven
      - uses: actions/cache@v5
        with:
          path: ~/.cache/dtt/tools
          key: tools-${{ inputs.name }}-${{ hashFiles('tools/tool', 'Cargo.lock') }}
          restore-keys: tools-${{ inputs.name }}-
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ inputs.name }}
          cache-directories: |
            ~/.cache/dtt/ccache
            ~/.cache/dtt/released
            ~/.m2/repository
      - run: .ci/run ${{ inputs.suites }}
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: logs-${{ inputs.name }}
          path: target/test
      - if: inputs.name == 'shipped'
        uses: actions/upload-artifact@v6
        with:
          name: dtt
          if-no-files-found: error
          path: |
            target/python/wheels/*.whl
            target/c-tests-release/tree/**
