"""Builds the members of breadth.py on libraries that are already built. Nothing here compiles Rust.

Each function fills an empty folder, and returns the command that starts the member.
"""

from __future__ import annotations

import compileall
import os
import shutil
import subprocess
import sys
from pathlib import Path

from fleet import CERTIFICATE
from hosts import BUILD, HERE

ROOT = HERE.parents[2]
SOURCES = HERE / "breadth_members"
#: The same version as in `make bench NAME=fleet`, which shares the program.
NATS_SERVER = "github.com/nats-io/nats-server/v2@v2.15.3"

Program = list[str | Path]


def run(*command: str | Path, folder: Path = ROOT, **variables: str) -> None:
    """A tool's output goes to stderr, so that stdout has only the table."""
    subprocess.run(command, cwd=folder, env=os.environ | variables, stdout=sys.stderr, check=True)


def link_library(folder: Path, library: Path) -> Program:
    """Gives the library the names that linkers and loaders look for. Returns the beginning of a command that loads it."""
    for name in "libdtt.so", "libdtt.so.0":
        (folder / name).symlink_to(library)
    return ["env", f"LD_LIBRARY_PATH={folder}"]


def c(folder: Path, library: Path) -> Program:
    loader = link_library(folder, library)
    run("cc", "-O2", "-Wall", "-I", ROOT / "include", SOURCES / "member.c", library, "-o", folder / "member")
    return [*loader, folder / "member"]


def go(folder: Path, library: Path) -> Program:
    loader = link_library(folder, library)
    description = f"Name: dtt\nDescription: dtt\nVersion: 0\nCflags: -I{ROOT}/include\nLibs: -L{folder} -ldtt\n"
    (folder / "dtt.pc").write_text(description)
    build: Program = ["go", "build", "-C", ROOT / "go", "-o", folder / "member", SOURCES / "member.go"]
    # Go's cache ignores what pkg-config says. With the folder in CGO_LDFLAGS, it cannot reuse the flags of an earlier build.
    run(*build, PKG_CONFIG_PATH=str(folder), CGO_LDFLAGS=f"-L{folder}")
    return [*loader, folder / "member"]


def java(folder: Path, library: Path, jar: Path) -> Program:
    """JNA prefers the folder's library to one inside the jar."""
    link_library(folder, library)
    shutil.copy(jar, folder)
    copy_dependencies = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies"
    selection = "-DincludeScope=runtime", f"-DoutputDirectory={folder}"
    run("mvn", "--quiet", "--batch-mode", "--file", ROOT / "bindings/kotlin/pom.xml", *selection, copy_dependencies)

    class_path = f"{folder}:{folder}/*"
    run("javac", "-Xlint:all", "-Werror", "-cp", class_path, "-d", folder, SOURCES / "Member.java")
    return ["java", f"-Djna.library.path={folder}", "-cp", class_path, "Member"]


def node(folder: Path, library: Path) -> Program:
    """Installs the work tree's package, with the given native half, beside the member."""
    run("bash", "-c", ". tools/lib.sh && node_modules node")
    tools = ROOT / "node/node_modules"
    package = folder / "node_modules/dtt"
    run(tools / ".bin/tsc", "--project", ROOT / "node", "--outDir", package / "dist")
    shutil.copy(ROOT / "node/package.json", package)

    system = subprocess.check_output(["node", "--print", "process.platform + '-' + process.arch"], text=True).strip()
    (package / "native").mkdir()
    shutil.copy(library, package / f"native/{system}.node")

    shutil.copy(SOURCES / "member.mts", folder)
    # Without this file, the member would belong to the package at the checkout's top level, whose name is dtt too.
    (folder / "package.json").write_text("{}")
    language = "--strict", "--target", "es2022", "--lib", "es2023,esnext.disposable", "--module", "nodenext"
    run(tools / ".bin/tsc", *language, "--typeRoots", tools / "@types", "--types", "node", "member.mts", folder=folder)
    return ["node", folder / "member.mjs"]


def python(folder: Path, package: Path, *arguments: str | Path) -> Program:
    """Compiles a copy of the package, as pip does. Without bytecode, each start of the command would take much longer."""
    shutil.copytree(package / "dtt", folder / "dtt")
    compileall.compile_dir(folder, quiet=1)
    return ["env", f"PYTHONPATH={folder}", sys.executable, "-B", *arguments]


def nats() -> Program:
    """Also gets the server and its certificate. All of it stays in ``BUILD``, for later runs."""
    run("go", "install", NATS_SERVER, GOBIN=str(BUILD))
    subprocess.run(["openssl", *CERTIFICATE.split()], cwd=BUILD, check=True, capture_output=True)

    programs = BUILD / "venv/bin"
    if not (programs / "pip").exists():
        run(sys.executable, "-m", "venv", programs.parent)
    run(programs / "pip", "install", "--quiet", "--disable-pip-version-check", "nats-py>=2,<3")
    return [programs / "python", "-B", SOURCES / "nats_member.py"]
