"""The suites of tools/test/run, their tiers, and what cargo builds for them."""

from __future__ import annotations

import dataclasses
import enum
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
BUILT = (ROOT / os.environ.get("CARGO_TARGET_DIR", "target")).resolve() / "debug"
LOGS = ROOT / "target/test"
CARGO = os.environ.get("CARGO", "cargo")
CORES = os.cpu_count() or 1

# Suites that wait have real sockets and timeouts, so they get the processor first. Suites that compute (compilers,
# simulations) use what is left. A suite that measures time runs alone, at the end.
WAITS, COMPUTES, ALONE = "waits", "computes", "alone"
#: The sum of the weights that may run at once in each lane.
ROOM = {WAITS: 3, COMPUTES: 2, ALONE: 1}

#: The languages that have a top-level folder with `tools/needs` and `tools/test`.
FOLDERS = [needs.parents[1].name for needs in sorted(ROOT.glob("*/tools/needs"))]
LANGUAGES = ["kotlin", "swift", *FOLDERS]

#: The modules of the engine's integration tests that `make test` leaves to the short tier.
SLOW_MODULES = ["gossip", "losses", "survive"]
#: The same for its unit tests: those that take about a second of processor time or more.
SLOW_UNIT_TESTS = (ROOT / "tools/test/slow-unit-tests.txt").read_text().split()

# The beginnings of the suites' names. Every suite is in exactly one tier.
BASIC = [
    *(f"engine/{part}" for part in ("unit", "integration", "generated", "layers", "tables")),
    *("conformance/c", "python/basic"),
]
SHORT_TIER = [
    *BASIC,
    "engine",
    *(f"engine/slow/{module}" for module in SLOW_MODULES),
    *(
        "simulation/service",
        "simulation/seeds",
        "simulation/checker",
        "rust/dtt-embed",
        "rust/dtt-ffi",
        "rust/examples",
    ),
    *("python/environment", "python/tests", "python/alone", "mqtt/short", "conformance/cpp"),
    *(f"{language}/short" for language in LANGUAGES),
    *("released/programs", "released/last", "lint/short", "browser/lint", "platforms", "scripts", "publishing"),
]
LONG_TIER = [
    *("simulation/fresh", "simulation/swarms", "network", "mqtt/long", "fuzz"),
    *("rust/doctests", "rust/lab", "rust/unlocked", "conformance/rust", "c", "python/frameworks", "python/page"),
    *(f"{language}/long" for language in LANGUAGES),
    *("released/long", "lint/long", "browser/build", "browser/tests", "shipped", "packages", "demo"),
    "install",
]
GROUPS = {"basic": BASIC, "short": SHORT_TIER, "long": LONG_TIER, "all": SHORT_TIER + LONG_TIER}


class Scope(enum.Enum):
    """The arguments of `cargo build`. Because of lab/features, no build compiles a crate of another one again."""

    # The suite of the engine's unit tests builds them itself.
    BASIC = (
        "-p dtt-core -p dtt-ffi -p dtt-python -p dtt-examples --lib --test integration --test generated --test layers"
    )
    SHORT = (
        "-p dtt-core -p dtt-embed -p dtt-ffi -p dtt-python -p dtt-node -p dtt-lab-delivery -p dtt-examples -p dtt-released"
        " --lib --tests --bin dtt-testnet --bin demo --bin demo-member --bin demo-peer --bin dtt-released"
    )
    ALL = (
        "--workspace --lib --tests"
        " --bin dtt-testnet --bin demo --bin demo-member --bin demo-peer --bin dtt-conformance --bin dtt-released"
    )


@dataclasses.dataclass
class Suite:
    name: str
    command: list[str]
    lane: str = WAITS
    weight: float = 1
    #: Suites that make what this one uses. They are selected with it, and end before it starts.
    needs: tuple[str, ...] = ()
    #: What tools/test/install provides for it.
    tools: str = ""
    #: Returns why this machine cannot run it.
    probe: Callable[[], str | None] = lambda: None
    #: Whether the output says in cargo's format how many tests it had. Otherwise the command is one test.
    counted: bool = True
    #: The least number of tests.
    least: int = 0
    #: Follows the name while the suite runs for long.
    remark: str = ""
    folder: Path = ROOT
    #: The result of `probe`.
    lacks: str | None = None
    started: float = 0.0
    ended: float = 0.0
    processor: float = 0.0
    #: Passed, failed and skipped.
    counts: tuple[int, int, int] = (0, 0, 0)

    @property
    def log(self) -> Path:
        return LOGS / (re.sub(r"\W+", "-", self.name) + ".log")


@dataclasses.dataclass
class Program:
    """A test program that cargo has built."""

    path: str
    folder: Path

    def suite(self, name: str, *arguments: str, threads: int = 8, **options: Any) -> Suite:
        command = [str(ROOT / "tools/test/filtered"), self.path, "--", "--test-threads", str(threads), *arguments]
        return Suite(name, command, folder=self.folder, **options)

    def tests(self) -> list[str]:
        listed = subprocess.check_output([self.path, "--list", "--format", "terse"], cwd=self.folder, text=True)
        return sorted(line.removesuffix(": test") for line in listed.splitlines() if line.endswith(": test"))


def expand(words: list[str]) -> list[str]:
    return [beginning for word in words for beginning in GROUPS.get(word, [word])]


def is_named(name: str, words: list[str]) -> bool:
    return any(f"{name}/".startswith(f"{beginning}/") for beginning in expand(words))


def smallest_build(words: list[str]) -> Scope:
    for scope, names in ((Scope.BASIC, BASIC), (Scope.SHORT, SHORT_TIER)):
        if all(is_named(word, names) for word in expand(words)):
            return scope
    return Scope.ALL


def build(scope: Scope) -> dict[str, Program]:
    """Builds the libraries, programs and tests. Returns the test programs by PACKAGE_FOLDER/TARGET."""
    command = [CARGO, "build", "--locked", "--message-format=json-render-diagnostics", *scope.value.split()]
    built = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    if built.returncode != 0:
        print("the build failed\n0 passed, 1 failed, 0 skipped")
        sys.exit(1)

    programs = {}
    for message in map(json.loads, built.stdout.splitlines()):
        if message["reason"] == "compiler-artifact" and message["profile"]["test"] and message["executable"]:
            folder = Path(message["manifest_path"]).resolve().parent
            target = message["target"]
            name = target["name"] if target["kind"][0] in ("test", "bin") else "unit"
            programs[f"{folder.relative_to(ROOT).as_posix()}/{name}"] = Program(message["executable"], folder)
    return dict(sorted(programs.items()))


# --- Probes.


def missing(*programs: str) -> str | None:
    for program in programs:
        if not shutil.which(program):
            return f"{program} is missing: .ci/run installs it"
    return None


def complaint(*command: str) -> str | None:
    """The output of a program if it fails."""
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return None if done.returncode == 0 else done.stdout.strip() or done.stderr.strip() or f"{command[0]} failed"


def lacks_linux() -> str | None:
    return None if sys.platform == "linux" else "the simulation replaces the random numbers of Linux"


def lacks_namespaces() -> str | None:
    return missing("ip") or (None if os.geteuid() == 0 else "it needs root") or complaint("unshare", "--net", "true")


def lacks_libtorrent() -> str | None:
    if complaint(os.environ.get("DTT_PYTHON", "python3"), "-c", "import libtorrent"):
        return "it needs: pip install libtorrent"
    return lacks_namespaces()


def lacks_mosquitto() -> str | None:
    return missing("mosquitto", "mosquitto_passwd", "mosquitto_pub", "openssl")


def lacks_mqtt_lab() -> str | None:
    return lacks_mosquitto() or missing("javac", "nft") or lacks_namespaces() or lacks_history()


def lacks_lab() -> str | None:
    return complaint("tools/lab/netlab-needs") or missing("iroh-relay")


def lacks_browsers() -> str | None:
    programs = ("chromium", "firefox-esr", "openssl", "caddy", "nginx")
    return complaint("bindings/web/tools/needs", *programs) or missing("iroh-relay")


def lacks_linters() -> str | None:
    # rustup provides the programs' names even without the components.
    return missing("c++") or complaint(CARGO, "clippy", "--version") or complaint(CARGO, "fmt", "--version")


def lacks_history() -> str | None:
    if reason := missing("git"):
        return reason
    releases = (ROOT / "tests/released/releases.txt").read_text().splitlines()
    oldest = next(line.split()[1] for line in releases if not line.startswith("#"))
    return complaint("git", "cat-file", "-e", f"{oldest}^{{commit}}") and "it needs: git fetch --unshallow"


# --- The suites. In each lane they start in the order of `plan`, so long chains come first.


def script(name: str, command: str, **options: Any) -> Suite:
    """A script that reports its tests."""
    return Suite(name, command.split(), **options)


def step(name: str, command: str, *paths: Path, **options: Any) -> Suite:
    """A command that is one test."""
    return Suite(name, [*command.split(), *map(str, paths)], counted=False, **options)


def unit_tests(program: Program | None) -> list[Suite]:
    """The engine's. Compiling them leaves a core idle, so `make test` does that beside its other suites."""
    quick = ["--exact", *(word for test in SLOW_UNIT_TESTS for word in ("--skip", test))]
    if program is None:
        cargo = [CARGO, "test", "--locked", "-p", "dtt-core", "--features", "simulation", "--lib"]
        command = [*cargo, "--", "--test-threads", "8", *quick]
        return [Suite("engine/unit", command, least=1, remark=" (compiles first, for 1 to 3 minutes)")]

    return [
        program.suite("engine/slow/unit", "--exact", *SLOW_UNIT_TESTS, weight=0.5),
        program.suite("engine/unit", *quick, weight=0.5, least=1),
    ]


def rust(programs: dict[str, Program]) -> list[Suite]:
    """Every test program is in a suite, also one that is not named here."""
    suites = []
    for key, program in programs.items():
        if key == "dtt-core/unit":
            continue

        package, _, target = key.rpartition("/")
        simulation = partial(program.suite, threads=CORES, lane=COMPUTES)
        if key in ("dtt-core/integration", "dtt-core/isolated"):
            # A process for each module, and one for each test that measures its process.
            groups: dict[str, list[str]] = {}
            for test in program.tests():
                groups.setdefault(test if target == "isolated" else test.partition("::")[0], []).append(test)
            for group, tests in groups.items():
                name = f"engine/slow/{group}" if group in SLOW_MODULES else f"engine/{target}/{group}"
                suites.append(program.suite(name, "--exact", *tests, weight=0.5, least=len(tests)))
        elif package == "dtt-core":
            suites.append(program.suite(f"engine/{target}", weight=0.5, least=1))
        elif key == "lab/delivery/seeds":
            suites.append(simulation("simulation/seeds", least=1, probe=lacks_linux))
        elif key == "lab/delivery/dtt-lab-delivery":
            suites.append(simulation("simulation/checker"))
        elif package == "lab/delivery":
            suites.append(simulation(f"simulation/{target}"))
        elif package == "lab/sim":
            suites.append(simulation(f"simulation/swarms/{target}"))
        elif key != "lab/net/netlab":
            suites.append(program.suite(f"rust/{key}"))
    return suites


def network_lab(program: Program) -> list[Suite]:
    real_dht = "over_a_dht_of_libtorrent_nodes"
    # Dozens of nodes that publish at a fixed rate. Without a processor of their own, they never catch up.
    whole_lane = ROOM[WAITS]
    in_lab = partial(program.suite, tools="ip iroh-relay nft openssl tun", probe=lacks_lab)
    in_namespaces = partial(program.suite, tools="ip", probe=lacks_namespaces)
    return [
        in_lab("network/lab", "netlab::short", threads=3, weight=whole_lane, least=5),
        program.suite("network/churn", "hearing::", threads=3, weight=whole_lane, least=3),
        in_namespaces("network/interop", "interop::", "--skip", real_dht, threads=3, least=4),
        program.suite(
            "network/libtorrent", real_dht, least=1, weight=0.5, tools="ip libtorrent", probe=lacks_libtorrent
        ),
        in_lab("network/switch", "netlab::switch", threads=1, lane=ALONE, least=1),
        step(
            "network/weak",
            "tools/test/weak-links",
            BUILT / "dtt-lab-net",
            weight=whole_lane,
            needs=("python/environment",),
            tools="ip nft openssl tun",
            probe=partial(complaint, "tools/lab/netlab-needs"),
        ),
    ]


def in_tiers(name: str, command: str, *long_needs: str, **options: Any) -> list[Suite]:
    """The two parts of a script. They share a folder, so they never run at once."""
    return [
        script(f"{name}/short", f"{command} short", **options),
        script(f"{name}/long", f"{command} long", needs=(f"{name}/short", *long_needs), **options),
    ]


def languages() -> list[Suite]:
    python = partial(script, needs=("python/environment",), tools="faketime ip nft node openssl promtool ps")
    c = partial(script, tools="ccache g++ pkg-config", probe=partial(missing, "c++", "pkg-config"))
    suites = [
        step("python/environment", "tools/test/python-site", weight=0.5),
        python("python/tests", "tools/test/python rest"),
        script(
            "python/frameworks",
            "tools/test/python frameworks",
            tools="qt redis-server",
            probe=partial(missing, "redis-server"),
        ),
        python("python/page", "tools/test/python chromium", tools="chromium", probe=partial(missing, "chromium")),
        python("mqtt/short", "tools/test/python mqtt", tools="mosquitto openssl", probe=lacks_mosquitto),
        python(
            "mqtt/long",
            "tools/test/python mqtt_long",
            needs=("python/environment", "released/last/build"),
            tools="hivemq ip javac mosquitto mvn nft openssl",
            probe=lacks_mqtt_lab,
        ),
        *in_tiers("kotlin", "tools/test/kotlin", tools="javac mvn unzip", probe=partial(missing, "mvn", "javac")),
        # Its last step lets both languages meet.
        *in_tiers(
            "swift", "tools/test/swift", "kotlin/long", tools="swift", probe=partial(complaint, "tools/swift/needs")
        ),
        c("c/tests", "tools/test/c", tools="ccache clang-22 cmake g++ go ip nft pkg-config"),
        c(
            "c/hosts",
            "tools/test/c hosts",
            tools="ccache cmake g++ host-headers meson pkg-config",
            probe=partial(missing, "cmake", "meson", "qmake", "x86_64-w64-mingw32-g++-posix"),
        ),
        c("c/valgrind", "tools/test/c valgrind", tools="ccache g++ pkg-config valgrind"),
    ]
    for name in FOLDERS:
        suites += in_tiers(name, f"{name}/tools/test", tools=name, probe=partial(complaint, f"{name}/tools/needs"))
    programs = tuple(f"{language}/long" for language in LANGUAGES)
    return [
        *suites,
        c("released/programs", "tools/test/released", probe=lambda: missing("c++", "pkg-config") or lacks_history()),
        c("conformance/cpp", "tools/test/c conformance", weight=0.5),
        step("conformance/rust", "tests/conformance/run.py", BUILT / "dtt-conformance", weight=0.5),
        script("packages", "tools/test/packages", needs=programs, tools="bsdtar pkg-config"),
        script(
            "publishing",
            "tools/test/publishing",
            weight=0.5,
            tools="go node",
            probe=partial(missing, "git", "go", "node"),
        ),
        script("platforms", "tools/test/platforms", weight=0.5),
        script(
            "scripts", "tools/test/scripts", weight=0.5, tools="node", probe=lambda: missing("npm") or lacks_history()
        ),
        Suite("demo/all", ["tools/demo", str(BUILT), "all"], needs=programs, tools="g++", counted=False),
        python("python/alone", "tools/test/python alone", lane=ALONE),
        c("shipped/libdtt", "tools/test/c release", needs=("shipped/build-libdtt",)),
        script("shipped/wheel", "tools/test/python wheel", needs=("shipped/build-wheel",)),
    ]


def other_builds() -> list[Suite]:
    """What compiles the engine once more: for linters, for browsers, optimized, and as it was released."""
    builds = partial(step, lane=COMPUTES)
    swarm = partial(step, weight=0.5, probe=lacks_history)
    lint = partial(script, lane=COMPUTES, probe=lacks_linters)
    checkers = "actionlint cargo-deny cargo-semver-checks cbindgen doxygen node uniffi-bindgen windows"
    browsers = "caddy chromium firefox-esr iroh-relay nginx openssl wasm"
    browser_tests = "bindings/web/tools/with-services bindings/web/tools/test"
    return [
        builds("released/last/build", "tools/test/released-python last", probe=lacks_history),
        swarm("released/last/swarm", "tools/test/mixed short", needs=("released/last/build",)),
        lint(
            "lint/short",
            "tools/test/lint short",
            needs=("python/environment",),
            tools="clang-tidy clippy g++ javac shellcheck",
        ),
        # It replaces the packages that the other swarm runs.
        swarm("released/long", "tools/test/mixed long", needs=("released/last/swarm",), tools="faketime"),
        step("browser/lint", "bindings/web/tools/lint", weight=0.5, tools="node", probe=partial(missing, "npm")),
        script(
            "browser/build",
            "tools/test/install-table browser",
            lane=COMPUTES,
            needs=("browser/lint",),
            tools=browsers,
            probe=lacks_browsers,
        ),
        script("browser/tests", browser_tests, needs=("browser/build",), probe=lacks_browsers),
        builds("shipped/build-libdtt", "make --no-print-directory library"),
        # Cargo would make it wait for the library anyway.
        builds("shipped/build-wheel", "tools/dist/python-wheel", needs=("shipped/build-libdtt", "python/environment")),
        lint("lint/long", "tools/test/lint long", needs=("lint/short",), tools=checkers),
        script(
            "fuzz",
            "tools/test/fuzz",
            lane=COMPUTES,
            tools="cargo-fuzz g++",
            probe=partial(missing, "cargo-fuzz", "c++"),
        ),
        builds("rust/unlocked", "tools/test/unlocked", tools="iroh-relay", probe=partial(missing, "iroh-relay")),
        Suite("rust/doctests", [CARGO, "test", "--workspace", "--doc", "--locked"]),
    ]


def install_table() -> list[Suite]:
    """The README's table. The suite browser/build runs the row for browsers."""

    def rows(name: str, languages: str, **options: Any) -> Suite:
        return script(f"install/{name}", f"tools/test/install-table {languages}", lane=COMPUTES, **options)

    def lacks_tools() -> str | None:
        return missing("javac", "mvn", "npm") or complaint("go/tools/needs") or complaint("tools/swift/needs")

    # These share one build of the profile `source`. Swift's own suite sets up its compiler.
    after = ("install/python", "swift/short")
    return [
        rows("python", "python command"),
        rows("others", "c go swift java node", needs=after, tools="go javac mvn node pkg-config", probe=lacks_tools),
        rows("rust", "rust", needs=("rust/unlocked",)),
    ]


def plan(scope: Scope, programs: dict[str, Program]) -> list[Suite]:
    suites = [
        *(network_lab(programs["lab/net/netlab"]) if scope is Scope.ALL else []),
        *other_builds(),
        *install_table(),
        *languages(),
        *unit_tests(programs.get("dtt-core/unit")),
        script("python/basic", "tools/test/python basic"),
        step("conformance/c", "tools/test/c-conformance", weight=0.5),
        # Go's files need gofmt, so Go's suite compares them.
        step("engine/tables", "python3 -B tools/generate/tables --check --except go", weight=0.5),
        *rust(programs),
    ]
    if seeds := os.environ.get("DTT_FRESH_SEEDS"):
        suites.append(Suite("simulation/fresh", [str(BUILT / "dtt-lab-delivery"), seeds], COMPUTES, counted=False))
    for suite in suites:
        if is_named(suite.name, SHORT_TIER) == is_named(suite.name, LONG_TIER):
            sys.exit(f"test: {suite.name} has to be in exactly one tier of tools/test/suites.py")
    return suites


def select(suites: list[Suite], words: list[str], excepted: list[str]) -> list[Suite]:
    # A tier must not lose a suite in silence. The fresh seeds exist only with DTT_FRESH_SEEDS.
    implied = [word for word in expand(words) if word != "simulation/fresh"]
    for word in words + excepted + implied:
        if not any(is_named(suite.name, [word]) for suite in suites):
            sys.exit(f"test: there is no suite {word}: see tools/test/run --list all")
    by_name = {suite.name: suite for suite in suites}
    names = [name for name in by_name if is_named(name, words) and not is_named(name, excepted)]
    for name in names:
        names += [needed for needed in by_name[name].needs if needed not in names]
    return [suite for suite in suites if suite.name in names]
