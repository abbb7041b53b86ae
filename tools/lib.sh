# Shared parts of the suites' scripts. A script sources this file, and calls `suite NAME` first and `finish` last.
#
# Each check is one test. `check` runs it now; `job` starts it in parallel with others, DTT_JOBS (4) at once. The last
# line is in the format of cargo, so that tools/test/run counts every suite in the same way.
# shellcheck shell=bash

# suite NAME FOLDER [PATTERN]: results and logs go to FOLDER. After a check that passed, the lines that match PATTERN
# are shown.
suite() {
  suite_name=$1 suite_folder=$2 suite_figures=${3:-^$}
  suite_limit=${DTT_JOBS:-4} suite_count=0
  suite_filter="" suite_matches=0
  rm -rf "$suite_folder/checks"
  mkdir -p "$suite_folder/checks"
  unset RUST_BACKTRACE RUST_LOG DTT_BOOTSTRAP
}

# wanted NAME: whether the name contains the text of `suite_filter`. A filter that matches no name fails the suite.
wanted() {
  [[ $1 == *"$suite_filter"* ]] && suite_matches=$((suite_matches + 1))
}

# check NAME COMMAND ...: runs a command as a test. Its output is shown if it fails.
check() {
  suite_count=$((suite_count + 1))
  local number=$suite_count name=$1 start=$SECONDS log; shift
  log=$suite_folder/checks/$number.log
  # The check counts as failed until it has passed: a check that is killed must not be forgotten.
  echo FAILED >"$suite_folder/checks/$number"
  if "$@" >"$log" 2>&1; then
    { echo "test $suite_name $name ... ok ($((SECONDS - start)) s)"; grep -hE "$suite_figures" "$log"; } | cat
    echo ok >"$suite_folder/checks/$number"
  else
    printf 'test %s %s ... FAILED (%s s)\n%s\n' "$suite_name" "$name" "$((SECONDS - start))" "$(tail -n 80 "$log")"
    return 1
  fi
}

# job NAME COMMAND ...: a check in the background. `jobs_done` waits for all of them.
job() {
  # The bash of macOS cannot wait for whichever job ends first.
  while [ "$(jobs -pr | wc -l)" -ge "$suite_limit" ]; do sleep 0.2; done
  check "$@" &
  suite_count=$((suite_count + 1))
}

jobs_done() {
  wait
}

# ignore NAME WHY: a test that this machine cannot run.
ignore() {
  suite_count=$((suite_count + 1))
  echo "test $suite_name $1 ... ignored, $2"
  echo ignored >"$suite_folder/checks/$suite_count"
}

# fails_with TEXT COMMAND ...
fails_with() {
  local said
  if said=$("${@:2}" 2>&1); then
    echo "it succeeded: $said"
    return 1
  fi
  echo "$said"
  [[ $said == *"$1"* ]]
}

# tally PASSED FAILED IGNORED: the tests of another test runner.
tally() {
  local word n
  for word in ok FAILED ignored; do
    for ((n = 0; n < $1; n++)); do echo "$word"; done
    shift
  done >>"$suite_folder/checks/tally"
}

# finish: waits for the jobs, prints the result and exits with it.
finish() {
  wait
  [ -z "$suite_filter" ] || check "the filter '$suite_filter' matches a test" [ "$suite_matches" != 0 ]
  local passed failed ignored word=ok
  passed=$(cat "$suite_folder"/checks/{tally,*[0-9]} 2>/dev/null | grep -c '^ok$')
  failed=$(cat "$suite_folder"/checks/{tally,*[0-9]} 2>/dev/null | grep -c '^FAILED$')
  ignored=$(cat "$suite_folder"/checks/{tally,*[0-9]} 2>/dev/null | grep -c '^ignored$')
  [ "$failed" = 0 ] && [ "$passed" != 0 ] || word=FAILED
  echo "test result: $word. $passed passed; $failed failed; $ignored ignored"
  [ "$word" = ok ]
  exit
}

# run_tiers [short | long]: calls the script's function `short_tier` or `long_tier`, or both, and finishes.
run_tiers() {
  case ${1-} in
    short) short_tier ;;
    long) long_tier ;;
    '') short_tier; jobs_done; long_tier ;;
    *) echo "usage: $0 [short | long]" >&2; exit 2 ;;
  esac
  finish
}

# cached_build FOLDER FUNCTION COMPILER_VERSION INPUT ...: lets the function build in an empty FOLDER, unless FOLDER has a complete
# build of the same input files and folders.
cached_build() {
  local folder=$1 builder=$2 compiler=$3 digest; shift 3
  digest=$(set -o pipefail; find "$@" -type f -exec cksum {} + | LC_ALL=C sort | cksum) || return
  [ "$(cat "$folder/inputs" 2>/dev/null)" != "$folder $compiler $digest" ] || return 0
  rm -rf "$folder" && mkdir -p "$folder" && "$builder" && echo "$folder $compiler $digest" >"$folder/inputs"
}

# node_modules FOLDER: installs the folder's locked npm packages, unless they are up to date. All are for development,
# which NODE_ENV=production would leave out.
node_modules() {
  [ "$1/node_modules/.package-lock.json" -nt "$1/package-lock.json" ] || (cd "$1" && npm ci --include=dev --prefer-offline --no-audit --no-fund)
}

# build_program COMPILER PROGRAM [OPTION ...] SOURCE -- LIBRARY ...: in two steps, since ccache caches no call that links.
build_program() {
  local compiler=$1 program=$2 ccache arguments=(); shift 2
  ccache=$(command -v ccache)
  while [ "$2" != -- ]; do arguments+=("$1"); shift; done
  ${ccache:+"$ccache"} "$compiler" "${arguments[@]}" -c "$1" -o "$program.o" &&
    "$compiler" "${arguments[@]}" "$program.o" -o "$program" "${@:3}"
}

# How the system names shared libraries.
if [ "$(uname -s)" = Darwin ]; then shared_suffix=dylib soname=libdtt.0.dylib; else shared_suffix=so soname=libdtt.so.0; fi

# link_libdtt BUILT FOLDER: links in FOLDER to the library in BUILT, by the names that the linker and the loader look for.
link_libdtt() {
  local library
  library=$(cd "$1" && pwd)/libdtt.$shared_suffix
  mkdir -p "$2" && ln -sf "$library" "$2/libdtt.$shared_suffix" && ln -sf "$library" "$2/$soname"
}

# python_package BUILT FOLDER: a folder for PYTHONPATH with the work tree's package and the native half in BUILT. Python's modules end
# in .so on macOS, too.
python_package() {
  [ -f "$1/lib_dtt.$shared_suffix" ] || { echo "$1/lib_dtt.$shared_suffix is missing: cargo build --lib" >&2; return 1; }
  rm -rf "$2" && mkdir -p "$2" && cp -R python/dtt "$2/dtt" && cp "$1/lib_dtt.$shared_suffix" "$2/dtt/_dtt.abi3.so" || return
  # With PYTHONDONTWRITEBYTECODE, each of the tests' many processes would compile the package again.
  python3 -m compileall -q "$2/dtt"
}

# python_environment FOLDER GROUP [INTERPRETER]: a virtual environment with a dependency group of pyproject.toml, made anew if a group or
# the interpreter's version has changed.
python_environment() {
  local venv=$1 group=$2 python=${3:-python3} wanted install=("$1/bin/python" -m pip install --quiet --disable-pip-version-check)
  wanted="$group $("$python" --version) $(sed -n '/^\[dependency-groups\]/,/^\[/p' pyproject.toml)"
  [ "$(cat "$venv/wanted" 2>/dev/null)" != "$wanted" ] || return 0
  "$python" -m venv --clear "$venv" || return
  # The pip of an older interpreter knows no groups.
  [ $# = 2 ] || "${install[@]}" --no-compile 'pip>=25.1' || return
  "${install[@]}" --group "$group" && echo "$wanted" >"$venv/wanted"
}

# The pinned linter of C and C++: the name of its program, and of Debian's package.
# shellcheck disable=SC2034
clang_tidy='clang-tidy-22'

# copy_checkout FOLDER: what a clone of the work tree would have. The files keep their times, so cargo compiles nothing again.
copy_checkout() {
  mkdir -p "$1" && git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$1"
}

# Sets `releases` to the released versions, oldest first, and `released_library_size` to the last measured bytes of libdtt.so.
# `last_release` is the newest version, and `frozen` is the folder with that version's programs.
# shellcheck disable=SC2034
read_releases() {
  local release commit size
  releases=() release_commits=()
  while read -r release commit size; do
    [[ $release == [0-9]* ]] || continue
    releases+=("$release")
    release_commits+=("$commit")
    last_release=$release frozen=tests/released/$release
    [ -z "$size" ] || released_library_size=$size
  done <"${BASH_SOURCE[0]%lib.sh}../tests/released/releases.txt"
}
read_releases

# commit_of NAME: the commit of a released version. Any other name is taken for a commit.
commit_of() {
  local index commit=$1
  for index in "${!releases[@]}"; do
    [ "${releases[index]}" != "$1" ] || commit=${release_commits[index]}
  done
  echo "$commit"
}

# The version of the work tree. tools/dist/set-version changes it.
present_version() {
  sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml
}

# pair_talks PROGRAM: two processes of a chat program meet on a testnet, send messages in both directions, and end with
# their input. In `built`, the caller says where the programs of the development build are.
# shellcheck disable=SC2154
pair_talks() {
  timeout 600 python3 dtt-ffi/tests/pair.py "$built/dtt-testnet" "$1"
}

# demo_of NAME=PROGRAM ...: these programs and one in Rust receive each other's messages.
# shellcheck disable=SC2154
demo_of() {
  timeout 350 "$built/demo" "$@" "rita=$built/demo-peer"
}
