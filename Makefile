# Every target installs missing prerequisites first (.ci/setup). .ci/environment sets the default directories;
# the environment can override every value.

# Data directory of `make run`.
DATA ?= .cairn
# Additional arguments of the targets whose description in `make help-all` names ARGS.
ARGS ?=
# `make install` writes $(DESTDIR)$(PREFIX)/bin/cairn.
PREFIX ?= $(if $(filter 0,$(shell id -u)),/usr/local,$(HOME)/.local)
# Number of calls of `make model`.
STEPS ?= 100000
# Random seed of `make model`, `make sim` and `make clumsy`; a new one by default.
SEED ?=
# Server binary for the image, the packages and the long suites. If it is set, it is not compiled.
ifneq ($(CAIRN_BIN),)
override CAIRN_BIN := $(abspath $(CAIRN_BIN))
export CAIRN_BIN
endif
# Directory with x86_64/cairn and aarch64/cairn, for a release and its tests. If it is set, they are not compiled.
ifneq ($(CAIRN_BINARIES),)
override CAIRN_BINARIES := $(abspath $(CAIRN_BINARIES))
export CAIRN_BINARIES
endif

# The targets for daily work share a quick build, and all others use the release build. BUILD_PROFILE=release on the
# command line gives every target the release build.
export BUILD_PROFILE := release
setup run test test-rest check lint fmt docs sim upgrade-test: export BUILD_PROFILE := quick
ifneq ($(BUILD_PROFILE),release)
$(error BUILD_PROFILE can only be set to release)
endif

# Every call of Cargo selects the whole workspace. With `-p`, dependencies get other features and are compiled again.
CARGO := . .ci/environment && cargo
# Builds and runs a program of the workspace.
RUN = $(CARGO) build $$RELEASE --quiet $$LOCKED --workspace --bin $(1) && "$$BUILT/$(1)"
XTASK = $(call RUN,xtask)
BUILD_UNLESS_GIVEN := $(if $(CAIRN_BIN),,build)
AS_ROOT := $(if $(filter 0,$(shell id -u)),,sudo)
# Prefix of a test that needs root and the tools in the caller's cache.
TEST_AS_ROOT := . .ci/environment; $(if $(AS_ROOT),sudo --preserve-env env "PATH=$$PATH")
SERVER = target/$(if $(filter release,$(BUILD_PROFILE)),release,debug)/cairn
ANNOUNCE_QUICK = @$(if $(filter release,$(BUILD_PROFILE)),,echo 'This is a quick build, which runs slower. `make build` makes the fast one.')

LIST_SUITES := sed -n 's/^    Suite("\([a-z0-9-]*\)",.*/\1/p' tests/harness/suites.py | xargs | fold -s -w 64 | sed 's/^/\t/; s/ $$//'
RUN_SUITES = @. .ci/environment; exec python3 -B tests/harness/suites.py --only=$(ONLY) --skip=$(SKIP) $(if $(MINUTES),--minutes=$(MINUTES)) $(ARGS)

# Builds the server, and links it as $(SERVER).
define BUILD_SERVER
@.ci/setup
$(CARGO) build $$RELEASE $$LOCKED --workspace --bin cairn
@. .ci/environment && mkdir -p $(dir $(SERVER)) && \
if ! [ "$$BUILT/cairn" -ef $(SERVER) ]; then ln -sf "$$(realpath "$$BUILT/cairn")" $(SERVER); fi
endef

.DEFAULT_GOAL := help
.PHONY: help help-all setup setup-release setup-test build install uninstall run test test-rest bench races endurance fuzz conformance model clients fmt lint deny
.PHONY: check cluster-test topologies docs book testcontainers image image-test package package-test helm-test deploy-test load-balancer-test upgrade-test manual-test
.PHONY: active-storage faults profile scale vault-test targets-test services-test minio-test import-test website-test console-test suites
.PHONY: monitoring-test release release-test platform-test small-machine-test sim sim-planted clumsy doors acceptance

# `make help` describes the targets whose comment begins with `###`, and `make help-all` those with `##` too.
help:
	@sed -n 's/^\([a-z-]*\):.* ### \(.*\)/make \1\t\2/p' Makefile | expand -t 16
	@$(LIST_SUITES) | expand -t 16
	@echo 'make help-all   list all targets'

help-all:
	@sed -n 's/^\([a-z-]*\):.* ##* \(.*\)/make \1\t\2/p' Makefile | expand -t 26
	@$(LIST_SUITES) | expand -t 26

run: ### start a quick build: S3 on :9000, console :9001 (DATA= ARGS=)
	$(ANNOUNCE_QUICK)
	$(BUILD_SERVER)
	$(SERVER) dev $(ARGS) $(DATA)

test: ### run the first tier of tests: crates, S3, released data
	$(ANNOUNCE_QUICK)
	@.ci/phase set-up .ci/setup test
	@.ci/test first

test-rest: ### run the second tier: servers, clusters, the model, the browser
	$(ANNOUNCE_QUICK)
	@.ci/phase set-up .ci/setup test-rest
	@.ci/test rest

check: ### before a commit: lints, and the tests of what differs (BASE=)
	$(ANNOUNCE_QUICK)
	@.ci/setup all-tests
	@.ci/test since $(or $(BASE),HEAD)

lint: ### check formatting, lints and the architecture rules
	@.ci/phase set-up .ci/setup lint
	@.ci/test lint

fmt: ### format the code
	@.ci/setup lint
	$(CARGO) fmt --all
	. .ci/environment && "$$RUFF" format
	tests/console/lint --write
	gofmt -w tests/faults/porcupine

sim: ### simulate clusters with faults (SEED= SEEDS=100 ARGS=--help)
	$(ANNOUNCE_QUICK)
	@.ci/setup
	$(call RUN,cairn-sim) $(if $(SEED),--seed $(SEED)) $(if $(SEEDS),--seeds $(SEEDS)) $(ARGS)

setup: ### prepare the checkout for plain Cargo and for editors
	@.ci/setup
	@.ci/setup test

setup-release: ## install what the release build needs: packages, Rust, an optimized RocksDB
	@.ci/setup

setup-test: ## also install what tests and lints need: AWS CLI, rclone, boto3, NumPy, ruff, Chromium, Node.js, Go
	@.ci/setup all-tests

build: ### make the fast release build: target/release/cairn
	$(BUILD_SERVER)

install: build ### install it in ~/.local/bin, as root in /usr/local/bin (PREFIX=)
	install -D -m 755 target/release/cairn "$(DESTDIR)$(PREFIX)/bin/cairn"
	strip --strip-debug "$(DESTDIR)$(PREFIX)/bin/cairn"
	@case ":$$PATH:" in *":$(PREFIX)/bin:"*) ;; *) echo 'To call cairn by name: export PATH="$(PREFIX)/bin:$$PATH"' ;; esac

uninstall: ## remove the installed binary, but no data (PREFIX= DESTDIR=)
	rm -f "$(DESTDIR)$(PREFIX)/bin/cairn"

cluster-test: setup-test ## run the cluster tests with more rounds than CI (ARGS=test name)
	export CAIRN_TEST_FULL=1; $(CARGO) nextest run --release $$LOCKED --workspace --test cluster $(ARGS)

topologies: setup-test ## repeat the S3 tests against a cluster, whole and without two storage nodes
	$(CARGO) nextest run --release $$LOCKED --workspace --test cluster --profile topologies

docs: ## update the generated tables of the manual
	@.ci/setup
	$(CARGO) build $$RELEASE $$LOCKED --workspace --bin cairn
	$(XTASK) docs "$$BUILT/cairn"

book: ## build the manual as a site with search, and check its links: target/book/index.html
	@.ci/setup book
	deploy/package/book/build

ifeq ($(firstword $(ARGS)),peers)
bench: $(BUILD_UNLESS_GIVEN)
	@.ci/setup peers
	$(if $(findstring --warp,$(ARGS)),,.ci/setup && $(CARGO) build --release $$LOCKED --workspace --bin cairn-bench)
	. .ci/environment; tests/bench/tools/$(ARGS)
else ifeq ($(firstword $(ARGS)),backups)
bench: setup-test $(BUILD_UNLESS_GIVEN)
	. .ci/environment; "$$CAIRN_TEST_PYTHON" tests/bench/tools/$(ARGS)
else
bench: build ### benchmark a new server (ARGS=--help, or 'peers|backups --help')
	$(if $(findstring active-storage,$(ARGS)),@.ci/setup active-storage-bench)
	$(call RUN,cairn-bench) $(or $(ARGS),suite)
endif

profile: $(BUILD_UNLESS_GIVEN) ## print where a server spends its CPU time (WORK=put-64m ARGS=--help)
	@.ci/setup profile
	$(if $(findstring --warp,$(ARGS)),,$(CARGO) build --release $$LOCKED --workspace --bin cairn-bench)
	$(TEST_AS_ROOT) tests/bench/tools/profile $(or $(WORK),put-64m) $(ARGS)

scale: setup-release $(BUILD_UNLESS_GIVEN) ## as root, measure distances, limits on many cores, hard disks, a large cluster and a large bucket; takes hours (ARGS='ceilings|disks|cluster|bucket|rows --help')
ifeq ($(ARGS),)
	code=0; for name in ceilings disks cluster rows bucket; do $(MAKE) scale ARGS=$$name || code=1; done; exit $$code
else ifeq ($(firstword $(ARGS)),ceilings)
	@.ci/setup ceilings
	$(if $(findstring --bench,$(ARGS)),,$(CARGO) build --release $$LOCKED --workspace --bin cairn-bench)
	$(TEST_AS_ROOT) "$$CAIRN_TEST_PYTHON" tests/scale/$(ARGS)
else ifeq ($(firstword $(ARGS)),disks)
	@.ci/setup scale
	$(TEST_AS_ROOT) tests/scale/$(ARGS)
else
	$(call RUN,cairn-scale) $(ARGS)
endif

small-machine-test: setup-test $(BUILD_UNLESS_GIVEN) ## as root, load one server that has 512 MiB and one core
	$(TEST_AS_ROOT) PYTHONPATH=tests/harness:tests/faults "$$CAIRN_TEST_PYTHON" -B tests/scale/small_machine.py

races: setup-release $(BUILD_UNLESS_GIVEN) ## test concurrent clients that write the same key of a cluster (ROUNDS=1000)
	export CAIRN_TEST_FULL=1 CAIRN_TEST_ROUNDS=$(or $(ROUNDS),1000); $(CARGO) test --release $$LOCKED --workspace --test cluster races -- --nocapture

endurance: setup-release $(BUILD_UNLESS_GIVEN) ## as root, run the tests that need minutes or gigabytes: power cuts, pauses, 5 GiB, 200,000 objects (ARGS=test name)
	export CAIRN_TEST_FULL=1; $(CARGO) test --release $$LOCKED --workspace --no-fail-fast --test cluster --test dev -- --ignored --test-threads 1 --nocapture $(ARGS)

faults: setup-test $(BUILD_UNLESS_GIVEN) ## as root, inject faults into clusters under load (ARGS=--help)
	$(TEST_AS_ROOT) "$$CAIRN_TEST_PYTHON" tests/faults/run $(ARGS)

clumsy: $(BUILD_UNLESS_GIVEN) ## make an operator's mistakes, and test each claim of the status (SEED= SEEDS=20 ARGS=--help)
	@.ci/setup clumsy
	tests/clumsy/run $(if $(SEED),--seed $(SEED)) $(if $(SEEDS),--seeds $(SEEDS)) $(ARGS)

doors: $(BUILD_UNLESS_GIVEN) ## try every way to the data against the three rules of access (ARGS=--help)
	@.ci/setup doors
	. .ci/environment && "$$CAIRN_TEST_PYTHON" tests/doors/run $(ARGS)

sim-planted: setup-release ## plant faults in a copy of the code, and test that the simulation finds each (ARGS=names)
	@.ci/setup sim-planted
	tests/simulation/planted $(ARGS)

fuzz: setup-release ## fuzz the parsers and decoders; installs a nightly Rust and cargo-fuzz (TARGET=all SECONDS=60)
	. .ci/environment; tests/fuzz/run $(or $(TARGET),all) $(or $(SECONDS),60)

conformance: setup-release $(BUILD_UNLESS_GIVEN) ## run the S3 tests (ARGS=test name), against another server if CAIRN_TEST_ENDPOINT is set; or the Ceph suite (SUITE=checkout of ceph/ceph)
ifdef SUITE
	. .ci/environment; tests/conformance/s3-tests --suite $(SUITE) $(ARGS)
	$(if $(findstring --output,$(ARGS)),,$(XTASK) docs)
else
	$(CARGO) test --release $$LOCKED --workspace --test conformance -- $(ARGS)
endif

model: setup-release $(BUILD_UNLESS_GIVEN) ## compare random calls through two gateways of a cluster with a model of S3 (STEPS=100000 SEED= ARGS=--help)
	$(call RUN,cairn-model-tests) --steps $(STEPS) $(if $(SEED),--seed $(SEED)) $(ARGS)

clients: setup-release $(BUILD_UNLESS_GIVEN) ## test common S3 clients, installed from their registries (ARGS=client names)
	@.ci/setup clients
	. .ci/environment; tests/interop/clients/run $(ARGS)

active-storage: $(BUILD_UNLESS_GIVEN) ## run the public suite of the active-storage API (SUITE=its checkout ARGS=--help)
	$(if $(SUITE),,$(error set SUITE to a checkout of stackhpc/s3-active-storage-compliance-suite))
	@.ci/setup active-storage
	. .ci/environment; tests/interop/active-storage/run --suite $(SUITE) $(ARGS)

testcontainers: $(BUILD_UNLESS_GIVEN) ## test the testcontainers libraries against a server process (ARGS=--help)
	@.ci/setup clients
	. .ci/environment; tests/interop/testcontainers/run $(ARGS)

image: $(BUILD_UNLESS_GIVEN) ### build the container image: target/image/cairn.tar.gz
	@.ci/setup image
	deploy/container/build

image-test: image ## test the image, alone and with the testcontainers libraries
	@.ci/setup package-test
	@.ci/setup clients
	$(AS_ROOT) tests/deploy/container/image.py
	. .ci/environment; $(AS_ROOT) tests/interop/testcontainers/run --image $(ARGS)

package: $(BUILD_UNLESS_GIVEN) ### build a Debian package and a tar archive in target/package
	@.ci/setup package
	deploy/package/build

package-test: package ## test both in a container; with CARGO_INSTALL=1 also `cargo install --git`, which compiles everything
	@.ci/setup package-test
	$(AS_ROOT) tests/deploy/container/package.py
	. .ci/environment; tests/deploy/container/cargo_install.py MissingTools $(if $(CARGO_INSTALL),FullBuild)

release: $(if $(CAIRN_BINARIES),,setup-release) ## build packages, image and chart for x86-64 and arm64 in target/dist; publishes nothing (CAIRN_BINARIES=)
	@.ci/setup release
	deploy/release/build
	@echo 'Before you publish these files, `make acceptance` must pass on this commit.'

release-test: release ## test the files of a release, and lint its workflow (ARGS=test name)
	@.ci/setup release-test
	$(TEST_AS_ROOT) tests/deploy/container/release.py $(ARGS)

platform-test: setup-test ## test the binaries of a release on emulated processors (CAIRN_BINARIES= ARGS='-k test name')
	@.ci/setup platform-test
	$(if $(CAIRN_BINARIES),,deploy/release/compile x86_64 && deploy/release/compile aarch64)
	. .ci/environment; tests/platforms/run $(ARGS)

helm-test: image ## check the Helm chart, and install it in a Kubernetes cluster on this machine (ARGS='render|controller|cluster [test name]')
	@.ci/setup helm-test
	$(TEST_AS_ROOT) tests/deploy/helm/run $(ARGS)

deploy-test: package image ## run the commands of docs/operate/cluster.md: machines with systemd in containers, their upgrade, and Compose
	@.ci/setup deploy-test
	$(TEST_AS_ROOT) env GUIDE=one_server tests/deploy/machines/run
	$(TEST_AS_ROOT) tests/deploy/machines/run
	$(TEST_AS_ROOT) env GUIDE=upgrade tests/deploy/machines/run
	$(TEST_AS_ROOT) tests/deploy/compose/run

load-balancer-test: $(BUILD_UNLESS_GIVEN) ## test HAProxy and nginx in front of two gateways (ARGS=--help)
	@.ci/setup load-balancer-test
	$(TEST_AS_ROOT) "$$CAIRN_TEST_PYTHON" tests/deploy/load-balancers/run $(ARGS)

monitoring-test: $(BUILD_UNLESS_GIVEN) ## test the alert rules and the dashboard with a real Prometheus (ARGS='-k test name')
	@.ci/setup monitoring-test
	tests/deploy/monitoring/run $(ARGS)

manual-test: $(BUILD_UNLESS_GIVEN) ## run the shell examples of the manual's main pages (ARGS=page names)
	@.ci/setup manual-test
	$(TEST_AS_ROOT) tests/deploy/manual/run $(ARGS)

# Earlier releases are always compiled like the quick build, and need its RocksDB.
upgrade-test: ## run the S3 tests and the manual of the previous release, and upgrade clusters under load (ARGS='s3 manual', or --help)
	$(if $(CAIRN_BIN),,$(BUILD_SERVER))
	@BUILD_PROFILE=quick .ci/setup upgrade-test
	. .ci/environment; "$$CAIRN_TEST_PYTHON" tests/released/upgrade/run $(ARGS)

vault-test: $(BUILD_UNLESS_GIVEN) ## test SSE-KMS against a real Vault (ARGS='-k test name')
	@.ci/setup vault-test
	tests/interop/vault/run $(ARGS)

targets-test: $(BUILD_UNLESS_GIVEN) ## test notifications and alerts against real brokers, databases and a mail server (ARGS='-k Kafka')
	@.ci/setup targets-test
	tests/interop/targets/run $(ARGS)

minio-test: $(BUILD_UNLESS_GIVEN) ## compare drop-in mode with a real MinIO (SUITE=checkout of minio/minio-py, for its examples; ARGS=--help)
	@.ci/setup minio-test
	tests/interop/minio/run $(if $(SUITE),--examples $(SUITE)) $(ARGS)

import-test: $(BUILD_UNLESS_GIVEN) ## import buckets from MinIO, Ceph, Garage, SeaweedFS, Cairn, and imitated or faulty sources (ARGS=scenario names, or --help)
	@.ci/setup import-test
	tests/import/run $(ARGS)

website-test: $(BUILD_UNLESS_GIVEN) ## test websites with clients and Chromium (SUITE=checkout of ceph/s3-tests at d86ac88; ARGS='-k test name', or cost)
	@.ci/setup website-test
	$(if $(SUITE),CEPH_WEBSITE_SUITE=$(abspath $(SUITE))) tests/interop/websites/run $(ARGS)

services-test: $(BUILD_UNLESS_GIVEN) ## as root, test against Samba's Active Directory, MinIO and a proxy (ARGS='-k test name')
	@.ci/setup services-test
	$(TEST_AS_ROOT) tests/interop/services/run $(ARGS)

console-test: $(BUILD_UNLESS_GIVEN) ## test the web console in Chromium (ARGS='-k test name', --short, screenshots or measure)
	@.ci/setup console-test
	tests/console/run $(ARGS)

deny: ## check licences, advisories and banned crates (ARGS=names of checks)
	@.ci/setup deny
	. .ci/environment; PATH=$$PATH:$$CAIRN_CACHE/conda/cargo-deny/bin cargo deny check $(ARGS)

acceptance: $(BUILD_UNLESS_GIVEN) ### as root, run short forms of the main long suites, within an hour
	@.ci/setup suites
	$(RUN_SUITES) --acceptance

# The last target in `make help`, which lists the names of the suites below it.
suites: $(BUILD_UNLESS_GIVEN) ### run these long suites, for hours (ONLY=a,b SKIP=a,b MINUTES=):
	@.ci/setup suites
	$(RUN_SUITES)
