# Builds, checks and publishes the version in Cargo.toml. tools/dist/README.md has the steps.
# This workflow has never run: only actionlint has checked it.
name: Release
on:
  # It runs before the tag exists, since the tagged Package.swift has the checksum of what is built here.
  workflow_dispatch:
    inputs:
      publish:
        description: Publish the release. Otherwise, its files are only kept as the artifact "release".
        type: boolean
        default: true
concurrency: release
permissions:
  contents: read
env:
  RUSTUP_TOOLCHAIN: "1.100.1"
  DTT_ADDRESS: github.com/${{ github.repository }}
jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
      - if: inputs.publish
        run: tools/dist/publish --check

  system:
    needs: version
    strategy:
      fail-fast: false
      matrix:
        include:
          - { target: x86_64-unknown-linux-gnu, runner: ubuntu-24.04 }
          - { target: aarch64-unknown-linux-gnu, runner: ubuntu-24.04 }
          - { target: armv7-unknown-linux-gnueabihf, runner: ubuntu-24.04 }
          - { target: x86_64-unknown-linux-musl, runner: ubuntu-24.04 }
          - { target: aarch64-unknown-linux-musl, runner: ubuntu-24.04 }
          - { target: x86_64-pc-windows-gnu, runner: ubuntu-24.04 }
          - { target: aarch64-apple-darwin, runner: macos-15 }
          - { target: x86_64-apple-darwin, runner: macos-15 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - if: contains(matrix.target, 'windows')
        run: sudo apt-get update && sudo apt-get install -y gcc-mingw-w64-x86-64-posix g++-mingw-w64-x86-64-posix llvm
      - run: tools/dist/system ${{ matrix.target }}
      - uses: actions/upload-artifact@v6
        with:
          name: part-${{ matrix.target }}
          path: target/dist/packages/
          if-no-files-found: error

  android:
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: ./.github/actions/build-tools
        with:
          tools: maven
      - uses: gradle/actions/setup-gradle@v5
        with:
          gradle-version: "9.3.1"
      - run: tools/dist/aar
      - run: mvn --batch-mode install:install-file -Dfile=dtt.aar -DpomFile=dtt.pom -Dsources=dtt-sources.jar
        working-directory: target/aar
      - name: Let the emulator use KVM
        run: sudo chmod 666 /dev/kvm
      - uses: reactivecircus/android-emulator-runner@v2
        with:
          api-level: 26
          arch: x86_64
          script: gradle --project-dir examples/android assembleRelease connectedCheck
      - uses: actions/upload-artifact@v6
        with:
          name: part-android
          path: |
            target/aar/dtt.aar
            target/aar/dtt-sources.jar
            target/aar/dtt-android-symbols.zip
          if-no-files-found: error

  apple:
    needs: version
    runs-on: macos-15
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - run: brew install xcodegen
      - run: tools/dist/xcframework
      - name: Test the model and build the app, with each form of the XCFramework
        working-directory: examples/swift/phone
        run: |
          for form in static dynamic; do
            rm -rf ../../../bindings/swift/CDtt.xcframework Team.xcodeproj
            ditto "../../../target/xcframework/$form/CDtt.xcframework" ../../../bindings/swift/CDtt.xcframework
            # Without a project in the folder, xcodebuild takes the package.
            xcodebuild test -scheme TeamModel -destination 'platform=iOS Simulator,name=iPhone 16' -derivedDataPath "$RUNNER_TEMP/$form-model"
            xcodegen
            xcodebuild build -project Team.xcodeproj -scheme Team -destination generic/platform=iOS -derivedDataPath "$RUNNER_TEMP/$form-app" \
              CODE_SIGNING_ALLOWED=NO
          done
      - run: ditto -c -k --keepParent target/xcframework/static/CDtt.xcframework CDtt.xcframework.zip
      - run: ditto -c -k --keepParent target/xcframework/dynamic/CDtt.xcframework CDtt-dynamic.xcframework.zip
      - run: ditto -c -k target/xcframework/symbols CDtt-dynamic-symbols.zip
      - uses: actions/upload-artifact@v6
        with:
          name: part-apple
          path: CDtt*.zip
          if-no-files-found: error

  pack:
    needs: [system, android, apple]
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - uses: actions/setup-go@v6
        with:
          go-version-file: go/go.mod
          cache: false
      - uses: actions/download-artifact@v7
        with:
          pattern: part-*
          merge-multiple: true
          path: target/dist/packages
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      # It also brings the micromamba that `make dist-check` needs.
      - uses: ./.github/actions/build-tools
        with:
          tools: gcc cmake maven
      - run: >-
          sudo apt-get update && sudo apt-get install -y qemu-user libc6-arm64-cross libc6-armhf-cross mmdebstrap uidmap
          debian-archive-keyring musl clang llvm wine gcc-mingw-w64-x86-64-posix
      - name: Let mmdebstrap use user namespaces, which Ubuntu's AppArmor denies
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: tools/dist/common
      - run: make dist-check
      - uses: actions/upload-artifact@v6
        with:
          name: release
          path: target/dist/packages/
          if-no-files-found: error

  publish:
    if: inputs.publish
    needs: pack
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version-file: go/go.mod
          cache: false
      - uses: actions/download-artifact@v7
        with:
          name: release
          path: target/dist/packages
      - run: tools/dist/publish
        env:
          GH_TOKEN: ${{ github.token }}

  # Each registry has its own job, so that a failed upload can be repeated alone.
  upload:
    needs: publish
    strategy:
      fail-fast: false
      matrix:
        registry: [pypi, npm, maven]
    runs-on: ubuntu-24.04
    # The upload to npm waits up to 150 minutes for the registry's scan of the native packages.
    timeout-minutes: 240
    permissions:
      contents: read
      # For npm's trusted publishing.
      id-token: write
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with:
          name: release
          path: target/dist/packages
      - if: matrix.registry == 'pypi'
        run: tools/dist/upload pypi
        env:
          TWINE_PASSWORD: ${{ secrets.PYPI_TOKEN }}
      - if: matrix.registry == 'npm'
        uses: actions/setup-node@v5
        with:
          node-version: 26
          check-latest: true
          package-manager-cache: false
      # Staged publishing needs npm 11.15.
      - if: matrix.registry == 'npm'
        run: npm install --global npm@12
      - if: matrix.registry == 'npm'
        run: tools/dist/upload npm
        env:
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
      - if: matrix.registry == 'maven'
        uses: ./.github/actions/build-tools
        with:
          tools: maven
      - if: matrix.registry == 'maven'
        run: tools/dist/upload maven
        env:
          MAVEN_USERNAME: ${{ secrets.MAVEN_USERNAME }}
          MAVEN_PASSWORD: ${{ secrets.MAVEN_PASSWORD }}
          MAVEN_GPG_KEY: ${{ secrets.MAVEN_GPG_KEY }}
          MAVEN_GPG_PASSPHRASE: ${{ secrets.MAVEN_GPG_PASSPHRASE }}
