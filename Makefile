# Run `make` without arguments to list the main targets. docs/development/make.md describes the others.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DELETE_ON_ERROR:
.DEFAULT_GOAL := help
MAKEFLAGS += --no-builtin-rules

LAB_DIR ?= .lab
IMAGE ?= localhost/redfleet:dev
ARCHS ?= amd64 arm64
# The seed determines the schedule. The default of 60 faults covers every kind.
SEED ?= 1
SEEDS ?= 1000
FAULTS ?= 60
# given is a variable's value if the caller has set it, for targets with other defaults.
given = $(if $(filter command environment,$(origin $1)),$($1))

# `redfleet version` shows the commit, unless built from a source archive.
BUILD_VCS := $(if $(shell git rev-parse --verify --quiet HEAD 2>/dev/null),true,false)
# With these, the binary, the tests and the linter share the build cache, also between clones.
export CGO_ENABLED := 0
export GOFLAGS := $(sort $(shell go env GOFLAGS) -trimpath)
GO_BUILD = build -buildvcs=$(BUILD_VCS) -ldflags "-s -w $(if $(filter true,$(BUILD_VCS)),-X main.release=$$(packaging/version.sh))"

# BINARY is the binary to test, and the target `binary` builds it unless it is a prebuilt one.
BINARY = $(or $(REDFLEET_BINARY),bin/redfleet)
FULL := REDFLEET_FULL=1 .ci/test/loopback -tag long -v -parallel 1 -timeout 180m

.PHONY: help
help:
	@awk -F ':.*## ' '/^[a-z0-9%-]+:.*## / { sub("%", "NAME", $$1); printf "  make %-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
	@printf '\ndocs/development/make.md lists the other targets.\n'

# --- Build and try

.PHONY: build
build: ## build bin/redfleet, one static binary
	go $(GO_BUILD) -o bin/redfleet ./cmd/redfleet

.PHONY: lab
lab: deps build ## start a highly available Redis with three nodes on this host
	bin/redfleet lab up --dir $(LAB_DIR)

.PHONY: lab-down
lab-down: ## stop the lab and delete its files
	bin/redfleet lab down --dir $(LAB_DIR)

.PHONY: demo bin/demo
demo: deps build bin/demo ## give a default group and a fast one the same fault, and count the lost writes
	@bin/demo $(FLAGS)

bin/demo:
	go build -o $@ ./e2e/demo

.PHONY: vagrant-box
vagrant-box:
	@.ci/install vagrant
	@go run ./vagrant/box

# --- Packages

.PHONY: deb rpm
deb: ## build the Debian package, in dist/
deb rpm:
	@packaging/build.sh $@

.PHONY: image
image: ## build the container image, in dist/: IMAGE=NAME:TAG ARCHS='amd64 arm64'
	for arch in $(ARCHS); do \
		GOOS=linux GOARCH=$$arch go $(GO_BUILD) -o bin/image/$$arch/redfleet ./cmd/redfleet; \
		GOOS=linux GOARCH=$$arch go -C kubernetes $(GO_BUILD) -o ../bin/image/$$arch/redfleet-operator ./cmd/redfleet-operator; \
	done
	@mkdir -p dist
	go -C .ci/tools run ./image -name $(IMAGE) -o $(CURDIR)/dist/redfleet-image.tar $(ARCHS:%=$(CURDIR)/bin/image/%)

.PHONY: release
release:
	@packaging/release.sh

# --- Checks and documentation

.PHONY: lint
lint: ## check a change in Go: golangci-lint, import rules and generated docs
	@.ci/check/all go

.PHONY: check
check:
	@.ci/install check
	.ci/check/all

.PHONY: vulncheck
vulncheck:
	go -C .ci/modules/govulncheck build -o $(CURDIR)/bin/govulncheck golang.org/x/vuln/cmd/govulncheck
	bin/govulncheck ./cmd/...
	bin/govulncheck -C kubernetes ./cmd/...

.PHONY: docs
docs: ## regenerate the reference pages and the spec schema from the code
	@.ci/check/docs -update

.PHONY: site
site:
	@.ci/check/site

# --- Tests for each commit

.PHONY: test
test: deps ## run the in-process tests, and a smoke set on real Redis and Sentinel
	@go build ./... # so that the compiler does not starve the first tests
	.ci/test/suite

# These test size limits, and take minutes with the race detector.
SIZE_TESTS := ^Test(LargePlans|Oversized(Step|Goal|NewGroup)|FileBackend)

# Only packages that start goroutines can race. UNRACED leaves the commands' packages to the release check.
UNRACED := admin|internal/data|e2e/bench|e2e/harness
.PHONY: test-race
test-race:
	@.ci/install integration
	@.ci/test/suite -race -skip '$(SIZE_TESTS)' $$(grep -rlE --include='*.go' --exclude='*_test.go' '^\s*go [a-z]|\.Go\(' . | \
		xargs dirname | sort -u | grep -xFf <(.ci/test/suite -packages) | grep -vE '^./(e2e/sim$(UNRACED:%=|%))')

.PHONY: test-sim
test-sim:
	.ci/test/suite -tag sim -timeout 90m
	go run ./e2e/sim/simulate --seeds 18 --first 13 # TestSeeds has run the first 12
	go run ./e2e/sim/simulate --seeds 4 --topology cluster
	go run ./e2e/sim/simulate --seeds 10 --topology synchronous

.PHONY: test-integration test-fleets test-long test-engines
test-integration: test-fleets test-long test-engines

test-fleets:
	.ci/test/loopback -tag integration

test-long: old-binaries
	.ci/test/loopback -tag long -marked ci

test-engines:
	.ci/engines valkey-9.1.0

# These need only an API server and the operator, which .ci/test/kubernetes installs and builds.
OPERATOR_TESTS := go -C kubernetes test -count=1 -p 1 -timeout 30m -tags e2e ./store ./scale

.PHONY: test-system test-machines test-kubernetes-short
test-system: test-machines test-kubernetes-short

test-machines: images
	.ci/test/machines -marked ci

test-kubernetes-short:
	.ci/test/kubernetes -marked kubernetes
	$(OPERATOR_TESTS) -skip TestManyResources

# The long builds, so that they do not take the CPU from tests that run at the same time.
.PHONY: test-setup
test-setup test-machines: IMAGES := bookworm bookworm/none
test-setup: build images old-binaries
	.ci/test/kubernetes --build

# --- Long tests on loopback addresses

# A phony target skips pattern rules, so the targets of e2e-% and bench-% must not be declared phony.
e2e-%: ## test one feature in e2e/loopback at full size, such as e2e-backup or e2e-tls
	@$(FULL) $(SUITE_FLAGS) ./e2e/loopback/$*

FEATURE_TESTS := test-apps test-oncall test-page test-workloads test-zones
.PHONY: $(FEATURE_TESTS)
$(FEATURE_TESTS): test-%: e2e-%
test-apps: SUITE_FLAGS := -parallel 2
test-workloads: SUITE_FLAGS := -parallel 3
test-page: export REDFLEET_PAGE_SHOTS := $(CURDIR)/docs/images

.PHONY: e2e-slots e2e-proxy e2e-suite
e2e-slots:
	@$(FULL) -run '^TestClusterMove' ./e2e/loopback/fleettest

e2e-proxy: bench-proxied
e2e-suite: bench-suite

.PHONY: test-newest
test-newest: binary
	@.ci/install disks
	@REDFLEET_BINARY=$(abspath $(BINARY)) REDFLEET_NEWEST_LOGS=$(CURDIR)/dist/newest \
		REDFLEET_NEWEST_SEEDS=$(if $(call given,SEED),1,$(or $(call given,SEEDS),250)) \
		REDFLEET_NEWEST_FIRST=$(or $(call given,SEED),$(FIRST)) REDFLEET_NEWEST_PARALLEL=$(PARALLEL) \
		go -C e2e/loopback/newest test -tags long -timeout 0 \
		-run '$(if $(value KNOWN),^TestKnownSequencesLong$$/($(value KNOWN)),^TestSeedsLong$$)'

# --- Long tests on machines and Kubernetes

.PHONY: test-deploy test-defaults test-maintain test-grow test-adopt
test-deploy: IMAGES := bookworm/none trixie/none
test-deploy: images
	.ci/test/machines -v -parallel 1 ./e2e/machines/deploy

test-defaults: IMAGES := bookworm/none
test-defaults: images
	.ci/test/machines -v -run '^TestDefaults' ./e2e/machines/deploy

test-maintain: IMAGES := bookworm/none
test-maintain: images
	.ci/test/machines -v -parallel 1 ./e2e/machines/maintain

test-grow test-adopt test-linearizable: IMAGES := bookworm
test-grow: images
	.ci/test/machines -v -run '^TestGrow$$' ./e2e/machines/deploy

test-adopt: images
	@command -v haproxy >/dev/null || .ci/install clients
	.ci/test/machines -v -run '^TestDeployments$$' ./e2e/machines/adopt

.PHONY: test-linearizable
test-linearizable: images
	@.ci/engines --fetch redis-7.4.7 redis-8.8.0 valkey-9.1.0
	@FAULTS=$(or $(call given,FAULTS),50) SEED=$(call given,SEED) PARALLEL=$(PARALLEL) \
		.ci/test/machines -v -timeout 240m -run '^TestLinearizable$$' ./e2e/machines/linearizable

.PHONY: chaos
chaos:
	@mkdir -p dist
	@rm -f dist/power.* dist/consul.* dist/chaos.*
	@status=0; SEED=$(SEED) FAULTS=$(FAULTS) $(if $(KINDS),KINDS='$(KINDS)') CHAOS_DIR=$(CURDIR)/dist \
		.ci/test/machines $(if $(KINDS),-run '^TestChaos$$') ./e2e/machines/chaos || status=$$?; \
		for table in power consul chaos; do if [[ -e dist/$$table.txt ]]; then echo; cat dist/$$table.txt; fi; done; exit $$status

.PHONY: test-cgroups
test-cgroups: binary
	@for set in vm machines kubernetes; do .ci/install $$set; done
	@REDFLEET_BINARY=$(abspath $(BINARY)) .ci/test/suite -tag long -v -timeout 30m ./e2e/loopback/cgroups
	@.ci/test/suite -tag e2e -v -timeout 60m ./e2e/machines/cgroupv2

.PHONY: e2e-matrix
e2e-matrix:
	@.ci/engines --fetch redis-8.8.0 valkey-9.1.0
	@.ci/test/machines -v ./e2e/machines/matrix

.PHONY: vagrant-test
vagrant-test:
	@[[ $$(id -u) == 0 ]] || \
		{ echo "make vagrant-test needs root for namespaces, mounts and cgroups. Run: sudo -E make vagrant-test" >&2; exit 1; }
	@.ci/install vagrant
	@REDFLEET_BOX_FILE=$$(go run ./vagrant/box) .ci/test/machines -v ./e2e/machines/vagrant

# A second cluster can starve these tests. One makes 20 switchovers, each of which must fit into its write pause. In the
# other, a cluster must stay available while drains restart its pods, the proxies and the operator.
NEEDS_THE_HOST := ^(TestOutsideClients|TestShardPlacement)$$
.PHONY: test-kubernetes
test-kubernetes: old-binaries
	.ci/test/kubernetes --build
	$(OPERATOR_TESTS) -v
	CLUSTERS=$(or $(CLUSTERS),2) .ci/test/kubernetes -skip '$(NEEDS_THE_HOST)'
	CLUSTERS=1 .ci/test/kubernetes -run '$(NEEDS_THE_HOST)'

# --- Simulation and other campaigns

.PHONY: sim sim-bugs sim-cuts test-overlap
sim:
	@go run ./e2e/sim/simulate --seeds $(SEEDS) $(if $(FIRST),--first $(FIRST)) $(if $(TOPOLOGY),--topology $(TOPOLOGY)) \
		$(if $(KNOWN),--known $(KNOWN)) $(if $(call given,SEED),--seed $(SEED)) $(if $(SCHEDULE),--schedule $(SCHEDULE))

sim-bugs:
	@go run ./e2e/sim/simulate --bugs --seeds 2000

sim-cuts:
	@GOMAXPROCS=1 GODEBUG=asyncpreemptoff=1 GOGC=400 .ci/test/suite -tag cuts -v -timeout 60m

test-overlap:
	@go run ./e2e/sim/simulate --topology overlap --cells '$(value CELLS)'

.PHONY: fuzz
fuzz:
	@.ci/test/fuzz

.PHONY: mutants
mutants:
	@go -C .ci/tools build -o $(CURDIR)/bin/mutants ./mutants
	bin/mutants -set $(or $(SET),all) -share $(or $(SHARE),1/1) -sample $(or $(SAMPLE),0) -seed $(SEED) -report dist/mutants.txt

.PHONY: release-check
release-check:
	@.ci/release-check '$(value PARTS)'

# --- Benchmarks

bench-%: deps binary ## run one benchmark of e2e/bench, such as bench-crash or bench-proxy
	go run ./e2e/bench $* --redfleet $(BINARY) $(strip $(BENCH_FLAGS) $(FLAGS))

# Each variable applies only to the benchmarks that have its flag, so that `make bench` accepts them all.
bench-backup bench-breadth bench-size: BENCH_FLAGS += $(GB:%=--gb %)
bench-analyze bench-compare bench-restore: BENCH_FLAGS += $(KEYS:%=--keys %)
bench-breadth bench-restore: BENCH_FLAGS += $(ONLY:%=--only %)
bench-size bench-unattended: BENCH_FLAGS += $(EVENTS:%=--events %)
bench-size: BENCH_FLAGS += $(LEVELS:%=--levels %)
bench-unattended: BENCH_FLAGS += $(SETUPS:%=--setups %)

bench-clients bench-proxy bench-proxied bench-suite: deps-clients
bench-unattended: deps-disks consul
bench-footprint: bench-spec

BENCHMARKS := bringup crash clients footprint fleet masters cluster proxy proxy-crash synchronous size backup restore analyze compare breadth tls

.PHONY: bench bench-node-loss bench-page
bench: $(BENCHMARKS:%=bench-%)

bench-node-loss:
	@.ci/test/machines -v -run '^TestNodeLoss$$' ./e2e/machines/loss

bench-page: deps consul
	@REDFLEET_PAGE_AGENTS=$(or $(AGENTS),200) $(FULL) -run '^TestPageLong$$' ./e2e/bench

# --- Prerequisites

.PHONY: deps binary consul
deps:
	@.ci/install

deps-%:
	@.ci/install $*

binary: $(if $(REDFLEET_BINARY),,build)

consul:
	@.ci/fetch/consul

# Built beforehand, because that takes longer than a test may.
.PHONY: images old-binaries
images: consul
	@.ci/install machines
	@go run ./e2e/harness/images $(IMAGES)

old-binaries:
	@.ci/fetch/old-binary 750db84f

.PHONY: clean
clean: ## remove bin/ and dist/
	rm -rf bin dist
