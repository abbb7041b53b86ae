# Everything that is done with this project, by name. `make help` lists it.
# Without --workspace cargo builds the default members: what is shipped, and the examples. Their dependencies have the same
# features as in the whole workspace (lab/features), so nothing is compiled twice.

CARGO ?= cargo
export TOPIC SECRET
BUILD = $(CARGO) build --locked
PROGRAMS = --lib --bin demo --bin demo-member --bin demo-peer --bin dtt-testnet
# The scripts look for the build here, so cargo must not follow a build.target-dir of the user's.
export CARGO_TARGET_DIR := $(or $(CARGO_TARGET_DIR),$(CURDIR)/target)
BUILT = "$$CARGO_TARGET_DIR"
BIN = $(BUILT)/debug
# What libdtt is built with. Whoever installs it from source waits for it, so link-time optimization is left out: make install
# PROFILE=release has it.
PROFILE = release
install jar: PROFILE = source
INSTALL = PREFIX="$(PREFIX)" LIBDIR="$(LIBDIR)" INCLUDEDIR="$(INCLUDEDIR)" DESTDIR="$(DESTDIR)" tools/dist/install

.DEFAULT_GOAL := help
.PHONY: help demo test install wheel doc
.PHONY: chat testnet demo-all demo-web
.PHONY: lint test-all test-engine test-c test-python test-kotlin test-swift test-web test-windows
.PHONY: simulate compare sim netlab interop hearing deadlines fuzz mutants soak
.PHONY: bench
.PHONY: library jar web dist dist-wheel dist-check dist-rehearsal
.PHONY: options header bindings

help:
	@awk -F':.*## ' '/^##@ /{printf "%s%s\n", gap, substr($$0, 5); gap = "\n"} /^[a-z-]+:.*## /{printf "  make %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

##@ Start here

demo: ## Peers in C, C++, Rust and Python meet; a member is killed, and catches up; a wrong secret finds nobody (all on loopback)
	@tools/need cargo cc
	@echo "demo: building (the first time, over 300 crates: 3 to 8 minutes on two cores)"
	@$(BUILD) $(PROGRAMS)
	@tools/demo $(BIN)

test: ## The engine with its log, C, Python and the command; needs only Rust, a C compiler and Python
	@tools/need cargo cc python3
	@tools/test/run basic

install: ## Install libdtt, its headers, dtt.pc and dttConfig.cmake: PREFIX=/usr/local, DESTDIR=, PROFILE=source
	@$(INSTALL) --check
	@$(MAKE) --no-print-directory library PROFILE=$(PROFILE)
	@$(INSTALL) $(BUILT)/$(PROFILE)

wheel: ## The Python package as a wheel: target/python/wheels (the first build takes some minutes)
	@tools/need cargo cc python3
	@tools/dist/python-wheel

doc: ## The manual as a site with search and the API references, in target/manual/site; the Rust reference in target/doc
	@tools/need cargo cc python3
	@$(BUILD) --lib
	@tools/manual/api
	@tools/manual/build
	@RUSTDOCFLAGS="-D warnings" $(CARGO) doc --workspace --locked --no-deps

##@ More to try

chat: ## A chat: TOPIC=... SECRET=..., and DTT_BOOTSTRAP=... for a testnet
	@tools/need cargo cc
	@$(BUILD) --quiet --bin chat
	@$(BIN)/chat "$$TOPIC" "$$SECRET"

testnet: ## A DHT on loopback for other processes, until Ctrl-D; its first line is the bootstrap list
	@tools/need cargo cc
	@$(BUILD) --quiet --bin dtt-testnet
	@$(BIN)/dtt-testnet

demo-all: ## The demo with a peer in every language whose tests have run
	@tools/need cargo cc
	@$(BUILD) $(PROGRAMS)
	@tools/demo $(BIN) all

demo-web: web ## A chat and a live dashboard in the browser, with a relay, a testnet, the gateway and a Python member on this machine
	@bindings/web/tools/with-services node bindings/web/tools/demo.js

##@ Tests

lint: ## Format, clippy, ruff, mypy and documentation without warnings, scripts, licenses, generated files
	@tools/need cargo cc c++ python3
	@$(BUILD) --quiet --lib
	@tools/test/lint

test-all: ## Every suite for which this machine has the tools (Linux), or those of SUITES="lint go"
	@tools/need cargo cc python3
	@tools/test/run $(or $(SUITES),all)

test-engine: ## The Rust engine's unit and integration tests alone
	@tools/need cargo cc python3
	@tools/test/run engine

test-c: ## libdtt alone, as C and C++ programs see it: gcc and clang, shared and static, sanitizers, valgrind
	@tools/need cargo cc c++ python3 pkg-config
	@$(BUILD) $(PROGRAMS)
	@tools/test/c
	@tools/test/c conformance
	@tools/test/c valgrind

test-python: ## The Python package alone: types, every test, and the wheel in an empty environment
	@tools/need cargo cc python3
	@$(BUILD) --lib
	@tools/test/python && tools/test/python alone && tools/dist/python-wheel && tools/test/python wheel

test-kotlin: ## The Kotlin library alone: JUnit, and programs that use its jar (Java 25, Maven 3.10)
	@tools/need cargo cc javac mvn python3 unzip
	@$(BUILD) $(PROGRAMS)
	@tools/test/kotlin

test-swift: ## The Swift package alone: its tests, and programs that use it (Swift 6, or root and mmdebstrap)
	@tools/need cargo cc python3
	@tools/swift/needs
	@$(BUILD) $(PROGRAMS)
	@tools/test/swift

test-web: ## The package for browsers alone: the conformance suite, pages in Chromium and Firefox, bundlers and proxies
	@bindings/web/tools/needs chromium firefox-esr openssl caddy nginx
	@$(MAKE) --no-print-directory web
	@bindings/web/tools/lint
	@bindings/web/tools/with-services bindings/web/tools/test

test-windows: ## The libraries and the Python package for Windows, under Wine (Debian: wine64, mingw-w64)
	@tools/test/windows needs
	@$(BUILD) $(PROGRAMS)
	@tools/test/windows

# A language that is a folder of its own: make test-go, make test-node.
test-%: %/tools/test
	@tools/need cargo cc python3
	@$*/tools/needs
	@$(BUILD) --workspace --lib --bins
	@$*/tools/test

##@ Long checks

OPTIMIZED = --config lab/optimized.toml --workspace

simulate: ## Whole nodes in virtual time, with faults by a seed, checked against the guarantees: SEEDS=0..1000 WITH=Managed
	@tools/need cargo cc
	@$(BUILD) $(OPTIMIZED) --bin dtt-lab-delivery
	@$(BIN)/dtt-lab-delivery $(or $(SEEDS),0..1000) $(if $(WITH),--with $(WITH))

compare: ## Today's Python package beside the last release, in stories drawn by a seed: SEEDS=0..100 AGAINST=last NEW=today WITH=weak (root)
	@tools/need cargo cc git ip nft python3 tc unshare
	@$(BUILD) --workspace --bin dtt-lab-net
	@$(BUILD) --lib
	@tools/lab/compare $(or $(NEW),today) $(or $(AGAINST),last) $(if $(SEEDS),--seeds $(SEEDS)) $(if $(WITH),--with $(WITH)) $(if $(JOBS),--jobs $(JOBS)) $(if $(RUNS),--runs $(RUNS))

RULES = dtt

sim: ## Up to 10,000 simulated nodes: tables and plots in target/sim. SCENARIOS= names some; RULES=all compares with protocol version 1 and distributed-topic-tracker
	@tools/need cargo cc
	@$(BUILD) $(OPTIMIZED) --bin dtt-lab-sim
	@$(BIN)/dtt-lab-sim $(if $(filter all,$(RULES)),,--rules $(RULES)) $(SCENARIOS)

netlab: ## Real nodes in bad networks, each kind of fault once; SCENARIOS=all, or their names, for others: a table in target/netlab (root)
	@tools/need cargo cc ip nft
	@tools/lab/netlab $(SCENARIOS)

interop: ## Live swarms with distributed-topic-tracker in network namespaces (root)
	@tools/need cargo cc ip libtorrent
	@tools/test/filtered $(CARGO) test --workspace --locked --test netlab -- --test-threads 3 interop::

hearing: ## Delivery outages under churn: real processes that start together and are killed; a table (15 min, as root 30)
	@tools/need cargo cc
	@$(BUILD) --profile lab --workspace --bin dtt-lab-net
	@$(BUILT)/lab/dtt-lab-net hearing

deadlines: ## The promised times of closing and of a relay's takeover, which the tests only bound loosely; on an idle machine (root)
	@tools/need cargo cc c++ python3 pkg-config
	@tools/lab/netlab-needs
	@$(BUILD) $(PROGRAMS)
	@DTT_DEADLINES=1 tools/test/filtered $(CARGO) test --locked --workspace --test integration -- --nocapture --test-threads 1 \
		does_not_wait_for_it does_not_hold_up_a_close
	@for check in "callbacks, gcc, shared" "closing while"; do DTT_DEADLINES=1 DTT_C_ONLY=$$check tools/test/c || exit; done
	@tools/tool install iroh-relay
	@DTT_DEADLINES=1 PATH="$$(tools/tool path)$$PATH" tools/test/filtered $(CARGO) test --locked --workspace --test netlab -- --nocapture relay_takeover

fuzz: ## Every decoder and the tracker against hostile input, FUZZ_SECONDS each (60; 0 only replays the committed inputs)
	@tools/need cargo cc c++ cargo-fuzz
	@FUZZ_SECONDS="$(or $(FUZZ_SECONDS),60)" tools/test/fuzz

MACHINE = delivery/replica

# With a relative build folder, the planted bugs stay in the copy of the tree that cargo-mutants makes.
mutants: ## Plants bugs in the replica, or in MACHINE=values/proto, and lists in target/mutants.out those that its tests miss; SHARD=0/4 runs every fourth
	@tools/need cargo cc
	@[ -d "dtt-core/src/$(MACHINE)" ] || { echo "MACHINE: dtt-core/src has no folder $(MACHINE)" >&2; exit 1; }
	@tools/tool install cargo-mutants
	@mkdir -p target
	@CARGO_TARGET_DIR=target PATH="$$(tools/tool path)$$PATH" $(CARGO) mutants --package dtt-core --no-default-features --features fuzzing \
	  --file 'dtt-core/src/$(MACHINE)/**' --gitignore true --output target \
	  --shuffle --sharding round-robin --shard $(or $(SHARD),0/1) --cargo-arg=--lib -- $(subst /,::,$(MACHINE))

soak: ## Soak tests: minutes of fuzzing and random C calls, a thousand cycles, the whole matrix of compilers, the packages (root, hours)
	@tools/need cargo cc c++ python3 pkg-config cargo-fuzz
	@tools/test/soak

##@ Benchmarks

NAME = rivals

bench: ## One benchmark: NAME=rivals (root, 50 min), breadth, local, weak, values, fleet, mqtt, backup, sessions, web or size. NAME=help describes them
	@PROFILE="$(PROFILE)" tools/lab/bench $(NAME)

##@ Packages

# The Rust library is left out: beside it the compiler does no link-time optimization, and the others are a third larger.
# On this system rustup's rustc links with lld, which keeps only one of several equal functions. A distribution's rustc may link with
# GNU ld, which refuses that option, so an empty program tries it first.
ICF = -C link-arg=-Wl,--icf=all
ACCEPTED_ICF = $(shell work=$$(mktemp -d) && echo 'fn main() {}' | rustc $(ICF) -o "$$work/empty" - 2>/dev/null && echo $(ICF); rm -rf "$$work")
FOLD = $(if $(filter x86_64-unknown-linux-gnu,$(shell rustc -vV | sed -n 's/^host: //p')),$(ACCEPTED_ICF))
SHARED = $(if $(filter Darwin,$(shell uname -s)),dylib,so)

library: ## libdtt as it is shipped, optimized and stripped: target/release/libdtt.so and libdtt.a
	@tools/need cargo cc
	@$(CARGO) rustc --profile $(PROFILE) --locked --package dtt-ffi --lib --crate-type cdylib,staticlib --features no-trace -- $(FOLD)
	@tools/dist/strip $(BUILT)/$(PROFILE)/libdtt.$(SHARED)

jar: ## The Kotlin library with this system's libdtt inside, in Maven's local repository: PROFILE=source (Java 25, Maven 3.10)
	@tools/need cargo cc mvn java
	@$(MAKE) --no-print-directory library PROFILE=$(PROFILE)
	@tools/dist/kotlin-jar $(BUILT)/$(PROFILE) -DskipTests

web: ## The npm package for browsers, in target/web, and the relay and the Python package that its demo and tests run
	@tools/need cargo cc python3
	@bindings/web/tools/needs
	@$(BUILD) --lib
	@tools/tool install iroh-relay
	@bindings/web/tools/build

dist: ## A release in target/dist/packages: wheels, C archives, npm packages, a jar, checksums. TARGET= picks systems (20 min or more each)
	@PROFILE="$(PROFILE)" tools/dist/build $(TARGET)

dist-wheel: ## Only the wheel of one TARGET, such as a server's, in target/dist/wheel
	@rm -rf target/dist/wheel
	@PROFILE="$(PROFILE)" DTT_PACKAGES="$(CURDIR)/target/dist/wheel" tools/dist/system "$(TARGET)" wheel

dist-check: ## Install what `make dist` has made outside the checkout, without Rust, and let each package talk to another member
	@tools/need cargo cc python3
	@$(BUILD) $(PROGRAMS)
	@PROFILE="$(PROFILE)" tools/dist/check

dist-rehearsal: ## Publish a release under other names on loopback, and run dist-check on what was published. PROFILE=dev is quick
	@tools/need cargo cc python3
	@$(BUILD) $(PROGRAMS)
	@PROFILE="$(PROFILE)" tools/dist/rehearse

##@ Generated files

options: ## Regenerate the options and statistics of the manual and of every language from the engine's tables
	@tools/need cargo cc gofmt python3
	@tools/generate/options

header: ## Regenerate include/dtt.h from the comments of dtt-ffi
	@tools/need cbindgen
	@tools/generate/header

bindings: ## Regenerate the Swift and Kotlin bindings
	@tools/need cargo cc uniffi-bindgen
	@$(BUILD) --lib
	@tools/generate/bindings
