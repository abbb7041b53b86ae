# The runners and Debian have older versions of these tools than the project requires.
name: Build tools
description: Puts GCC 16, CMake 4.4 or Maven 3.10 first on the PATH, on Linux for x86-64. With gcc or cmake, also micromamba.
inputs:
  tools:
    description: Any of gcc, cmake and maven, separated by spaces.
    required: true
runs:
  using: composite
  steps:
    # The tools' own folders stay off the PATH, since their dependencies would hide programs of the system.
    - shell: bash
      run: |
        mkdir -p "$RUNNER_TEMP/build-tools/bin"
        echo "$RUNNER_TEMP/build-tools/bin" >>"$GITHUB_PATH"

    - if: contains(inputs.tools, 'gcc') || contains(inputs.tools, 'cmake')
      uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none

    - if: contains(inputs.tools, 'gcc')
      shell: bash
      run: |
        cd "$RUNNER_TEMP/build-tools"
        micromamba create --quiet --yes --prefix "$PWD/gcc" --channel conda-forge gcc_impl_linux-64=16 gxx_impl_linux-64=16
        # Only these libraries go ahead of the system's older ones, for the linker and for the loader.
        runtime=$PWD/runtime
        mkdir "$runtime"
        cp -P gcc/lib/lib{stdc++,gcc_s,atomic,*san}.so* "$runtime"
        # The programs use the system's headers and libraries, such as Qt, which conda-forge's own sysroot lacks.
        for name in cc c++ gcc g++; do
          printf '#!/bin/sh\nexec "%s" --sysroot=/ -L"%s" "$@"\n' "$PWD/gcc/bin/x86_64-conda-linux-gnu-$name" "$runtime" >"bin/$name"
          chmod +x "bin/$name"
        done
        # This file would write a folder of the runner into the search path of every uploaded library. The loader's cache does its job.
        rm gcc/lib/gcc/x86_64-conda-linux-gnu/*/specs
        # A container runs as root, and has no sudo.
        as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi; }
        echo "$runtime" | as_root tee /etc/ld.so.conf.d/00-gcc.conf
        as_root ldconfig

    - if: contains(inputs.tools, 'cmake')
      shell: bash
      run: |
        cd "$RUNNER_TEMP/build-tools"
        micromamba create --quiet --yes --prefix "$PWD/cmake" --channel conda-forge cmake=4.4
        ln -s "$PWD/cmake/bin/cmake" bin

    # conda-forge has no Maven 3.10.
    - if: contains(inputs.tools, 'maven')
      shell: bash
      env:
        VERSION: 3.10.3
        SHA512: 7d3df2acfb4fd2a6e0e2bd19509e336484cc7c205e6c26bdba4cf5656a6513ee64d97e8de0350eb484b8e905c9b4b0058b9a14086293fed788599b593a3c16ff
      run: |
        cd "$RUNNER_TEMP/build-tools"
        curl --fail --silent --show-error --location --retry 3 --output maven.tar.gz \
          "https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$VERSION/apache-maven-$VERSION-bin.tar.gz"
        echo "$SHA512  maven.tar.gz" | sha512sum --check
        tar -xf maven.tar.gz
        ln -s "$PWD/apache-maven-$VERSION/bin/mvn" bin
