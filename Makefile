# Run `make` without arguments to list the main targets.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DELETE_ON_ERROR:
.DEFAULT_GOAL := help
MAKEFLAGS += --no-builtin-rules

LAB_DIR ?= .lab
# `redfleet version` shows the commit, unless built from a source archive.
BUILD_VCS := $(if $(shell git rev-parse --verify --quiet HEAD 2>/dev/null),true,false)
# With these, the binary, the tests and the linter share the build cache, also between clones.
export CGO_ENABLED := 0
export GOFLAGS := $(sort $(shell go env GOFLAGS) -trimpath)
GO_BUILD = build -buildvcs=$(BUILD_VCS) -ldflags "-s -w $(if $(filter true,$(BUILD_VCS)),-X main.release=$$(packaging/version.sh))"

.PHONY: help
help:
	@awk -F ':.*## ' '/^[a-z0-9%-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: build
build: ## bin/redfleet, one static binary
	go $(GO_BUILD) -o bin/redfleet ./cmd/redfleet

.PHONY: deps
deps: # install the Redis server, Sentinel and client with apt, if missing
	@.ci/install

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

.PHONY: test
test: deps ## in-process tests and a smoke set on real Redis and Sentinel
	@go build ./... # so that the compiler does not starve the first tests
	.ci/suite

# These test size limits, and take minutes with the race detector.
SIZE_TESTS := ^Test(LargePlans|Oversized(Step|Goal|NewGroup)|FileBackend)

.PHONY: test-race
test-race: ## the same tests with the race detector, in packages that start goroutines, except the simulation
	@.ci/install integration
	@.ci/suite -race -skip '$(SIZE_TESTS)' $$(grep -rlE --include='*.go' --exclude='*_test.go' '^\s*go [a-z]|\.Go\(' . | \
		xargs dirname | sort -u | grep -xFf <(.ci/suite -packages) | grep -v '^./e2e/sim')

.PHONY: test-sim
test-sim: ## the simulation with fixed schedules and seeds
	.ci/suite -tag sim -timeout 90m
	go run ./e2e/sim/simulate --seeds 18 --first 13 # TestSeeds has run the first 12
	go run ./e2e/sim/simulate --seeds 4 --topology cluster
	go run ./e2e/sim/simulate --seeds 10 --topology synchronous

.PHONY: test-integration test-fleets test-long test-engines
test-integration: test-fleets test-long test-engines ## fleets on real Redis and Consul, upgrades, and the oldest and newest engine

test-fleets:
	.ci/loopback -tag integration

test-long: old-binaries
	.ci/loopback -tag long -marked ci

test-engines:
	.ci/engines redis-6.2.6 valkey-9.1.0

# These need only an API server and the operator, which .ci/kubernetes installs and builds.
OPERATOR_TESTS := go -C kubernetes test -count=1 -p 1 -timeout 30m -tags e2e ./store ./scale

.PHONY: test-system
test-system: test-machines test-kubernetes-short ## short sets on systemd machines and on Kubernetes; needs root

.PHONY: test-setup
test-setup test-machines: IMAGES := bookworm bookworm/none
test-setup: build images old-binaries # the long builds, so that they do not take the CPU from tests that run at the same time
	.ci/kubernetes --build

.PHONY: test-machines
test-machines: images # the short set on systemd machines, with chaos
	FAULTS=6 .ci/machines -marked ci

.PHONY: test-kubernetes-short
test-kubernetes-short: # the short set on Kubernetes
	.ci/kubernetes -marked kubernetes
	$(OPERATOR_TESTS) -skip TestManyResources

.PHONY: test-kubernetes
test-kubernetes: ## up to 200 resources, then the image, the chart and the operator on three kubelets; needs root
	.ci/kubernetes --build
	$(OPERATOR_TESTS) -v
	CLUSTERS=$(or $(CLUSTERS),2) .ci/kubernetes

.PHONY: test-deploy
test-deploy: IMAGES := bookworm/none trixie/none
test-deploy: images ## deploy, interrupt, change and uninstall fleets over SSH, and print the times; needs root
	.ci/machines -v -parallel 1 ./e2e/machines/deploy

.PHONY: test-defaults
test-defaults: IMAGES := bookworm/none
test-defaults: images ## deploy with the README's two commands, and count the writes lost in six faults; needs root
	.ci/machines -v -run '^TestDefaults' ./e2e/machines/deploy

.PHONY: test-adopt
test-adopt: IMAGES := bookworm
test-adopt: images ## adopt and move 25 deployments under a writer, on machines; needs root
	@command -v haproxy >/dev/null || .ci/install clients
	.ci/machines -v -run '^TestDeployments$$' ./e2e/machines/adopt

.PHONY: test-grow
test-grow: IMAGES := bookworm
test-grow: images ## from a hand-made Sentinel group to a cluster at one proxy address, on machines; needs root
	.ci/machines -v -run '^TestGrow$$' ./e2e/machines/deploy

.PHONY: release-check
release-check: ## all long campaigns, resumable; PARTS=REGEX selects some; needs root
	@.ci/release-check '$(value PARTS)'

.PHONY: test-apps
test-apps: ## job queues and socket.io through the proxy, during changes and crashes
	@$(FULL) -parallel 2 ./e2e/loopback/apps

.PHONY: test-workloads
test-workloads: ## commands generated from each engine's command table, through the proxy during a rolling restart or resharding
	@$(FULL) -parallel 3 ./e2e/loopback/workloads

.PHONY: test-oncall
test-oncall: ## seven planted culprits, each found with one command, and a flush undone with the time in its event
	@$(FULL) ./e2e/loopback/oncall

.PHONY: test-zones
test-zones: ## a group in three zones: the share of local reads, and the time until a crashed master is back
	@$(FULL) ./e2e/loopback/zones

# SEED and SEEDS have defaults for other targets.
given = $(if $(filter command environment,$(origin $1)),$($1))

.PHONY: test-newest
test-newest: $(if $(REDFLEET_BINARY),,build) ## power cuts, pauses and rollbacks on real servers: SEEDS=250 FIRST=n PARALLEL=12, SEED=n or KNOWN=REGEX; needs root
	@.ci/install disks
	@REDFLEET_BINARY=$(abspath $(or $(REDFLEET_BINARY),bin/redfleet)) REDFLEET_NEWEST_LOGS=$(CURDIR)/dist/newest \
		REDFLEET_NEWEST_SEEDS=$(if $(call given,SEED),1,$(or $(call given,SEEDS),250)) \
		REDFLEET_NEWEST_FIRST=$(or $(call given,SEED),$(FIRST)) REDFLEET_NEWEST_PARALLEL=$(PARALLEL) \
		go -C e2e/loopback/newest test -tags long -timeout 0 -run '$(if $(value KNOWN),^TestKnownSequencesLong$$/($(value KNOWN)),^TestSeedsLong$$)'

.PHONY: test-linearizable
test-linearizable: IMAGES := bookworm
test-linearizable: images ## client histories of a synchronous group on machines: FAULTS=50 SEED=n PARALLEL=1; needs root
	@.ci/engines --fetch redis-7.4.7 redis-8.8.0 valkey-9.1.0
	@FAULTS=$(or $(call given,FAULTS),50) SEED=$(call given,SEED) PARALLEL=$(PARALLEL) \
		.ci/machines -v -timeout 240m -run '^TestLinearizable$$' ./e2e/machines/linearizable

.PHONY: test-cgroups
test-cgroups: $(if $(REDFLEET_BINARY),,build) ## cgroup v2 in an emulated machine: limits, OOM kills, a systemd machine and a pod; needs root
	@for set in vm machines kubernetes; do .ci/install $$set; done
	@REDFLEET_BINARY=$(abspath $(or $(REDFLEET_BINARY),bin/redfleet)) .ci/suite -tag long -v -timeout 30m ./e2e/loopback/cgroups
	@.ci/suite -tag e2e -v -timeout 60m ./e2e/machines/cgroupv2

# Also regenerates the screenshots.
.PHONY: test-page
test-page:
	@REDFLEET_PAGE_SHOTS=$(CURDIR)/docs/images $(FULL) ./e2e/loopback/page

.PHONY: consul
consul:
	@.ci/consul

# Built beforehand, because that takes longer than a test may.
.PHONY: images old-binaries
images: consul
	@.ci/install machines
	@go run ./e2e/harness/images $(IMAGES)

old-binaries:
	@.ci/old-binary 01d2c8b 9ca68cbf a07ad70f 202a2934 95632d2c

.PHONY: docs
docs: ## regenerate the reference pages and the spec schema from the code
	@.ci/docs -update

.PHONY: site
site: ## the manual as a site with navigation and search, in dist/site; needs micromamba and Node
	@.ci/site

.PHONY: lint
lint: ## the checks for a change in Go: golangci-lint, import rules and generated docs; needs only Go
	@.ci/check go

.PHONY: check
check: ## also the linters of other languages, and the tests of the other modules
	@.ci/install check
	.ci/check

.PHONY: vulncheck
vulncheck: ## govulncheck on redfleet and the operator; needs the Go vulnerability database
	go -C .ci/vulnmod build -o $(CURDIR)/bin/govulncheck golang.org/x/vuln/cmd/govulncheck
	bin/govulncheck ./cmd/...
	bin/govulncheck -C kubernetes ./cmd/...

.PHONY: release
release: ## all downloads and the apt repository, in dist/release: SIGNING_KEY=ID or none
	@packaging/release.sh

.PHONY: deb
deb: ## the reproducible Debian package, in dist/
	@packaging/build.sh deb

.PHONY: rpm
rpm: ## the same files as an .rpm, in dist/
	@packaging/build.sh rpm

IMAGE ?= localhost/redfleet:dev
ARCHS ?= amd64 arm64

.PHONY: image
image: ## the reproducible container image, in dist/: IMAGE=NAME:TAG ARCHS='amd64 arm64'
	for arch in $(ARCHS); do \
		GOOS=linux GOARCH=$$arch go $(GO_BUILD) -o bin/image/$$arch/redfleet ./cmd/redfleet; \
		GOOS=linux GOARCH=$$arch go -C kubernetes $(GO_BUILD) -o ../bin/image/$$arch/redfleet-operator ./cmd/redfleet-operator; \
	done
	@mkdir -p dist
	go -C .ci/tools run ./image -name $(IMAGE) -o $(CURDIR)/dist/redfleet-image.tar $(ARCHS:%=$(CURDIR)/bin/image/%)

FULL := REDFLEET_FULL=1 .ci/loopback -tag long -v -parallel 1 -timeout 180m

e2e-%: ## one feature in e2e/loopback at full size, such as e2e-backup or e2e-tls
	@$(FULL) ./e2e/loopback/$*

.PHONY: e2e-slots
e2e-slots:
	@$(FULL) -run '^TestClusterMove' ./e2e/loopback/fleettest

.PHONY: e2e-proxy
e2e-proxy: deps build
	@.ci/install clients
	go run ./e2e/bench proxied

.PHONY: e2e-suite
e2e-suite: deps build
	@.ci/install clients
	go run ./e2e/bench suite

.PHONY: e2e-matrix
e2e-matrix:
	@.ci/engines --fetch redis-8.8.0 valkey-9.1.0
	@.ci/machines -v ./e2e/machines/matrix

# The seed determines the schedule. The default of 60 faults covers every kind.
SEED ?= 1
FAULTS ?= 60

.PHONY: chaos
chaos: ## faults on machines under load: SEED=1 FAULTS=60 TOPOLOGY=cluster; needs root
	@mkdir -p dist
	@rm -f dist/power.* dist/consul.* dist/chaos.*
	@status=0; SEED=$(SEED) FAULTS=$(FAULTS) $(if $(KINDS),KINDS='$(KINDS)') CHAOS_DIR=$(CURDIR)/dist .ci/machines $(if $(KINDS),-run '^TestChaos$$') ./e2e/machines/chaos || status=$$?; \
		for table in power consul chaos; do if [[ -e dist/$$table.txt ]]; then echo; cat dist/$$table.txt; fi; done; exit $$status

.PHONY: vagrant-box
vagrant-box: # the box for Vagrant's lxc provider; prints its path; needs root
	@.ci/install vagrant
	@go run ./vagrant/box

.PHONY: vagrant-test
vagrant-test: # on lxc: `vagrant up`, verify, halt and restart the master, destroy; needs root
	@[[ $$(id -u) == 0 ]] || { echo "make vagrant-test needs root for namespaces, mounts and cgroups. Run: sudo -E make vagrant-test" >&2; exit 1; }
	@.ci/install vagrant
	@REDFLEET_BOX_FILE=$$(go run ./vagrant/box) .ci/machines -v ./e2e/machines/vagrant

SEEDS ?= 1000
.PHONY: sim
sim: ## the simulation: SEEDS=1000 FIRST=1 TOPOLOGY=cluster; SEED=123 traces one run
	@go run ./e2e/sim/simulate --seeds $(SEEDS) $(if $(FIRST),--first $(FIRST)) $(if $(TOPOLOGY),--topology $(TOPOLOGY)) $(if $(KNOWN),--known $(KNOWN)) $(if $(filter command environment,$(origin SEED)),--seed $(SEED)) $(if $(SCHEDULE),--schedule $(SCHEDULE))

.PHONY: test-overlap
test-overlap: ## each operation against each interruption; CELLS=REGEX selects some
	@go run ./e2e/sim/simulate --topology overlap --cells '$(value CELLS)'

.PHONY: sim-cuts
sim-cuts: # each kind of operation in the simulation, with a kill at each of its labelled steps
	@GOMAXPROCS=1 GODEBUG=asyncpreemptoff=1 GOGC=400 .ci/suite -tag cuts -v -timeout 60m

.PHONY: sim-bugs
sim-bugs: ## check that the simulation finds every planted bug
	@go run ./e2e/sim/simulate --bugs --seeds 2000

.PHONY: bench
bench: bench-bringup bench-crash bench-clients bench-footprint bench-fleet bench-masters bench-cluster bench-proxy bench-proxy-crash bench-synchronous bench-size bench-backup bench-restore bench-analyze bench-compare bench-tls ## all benchmarks; docs/reference/benchmarks.md describes them

.PHONY: bench-bringup
bench-bringup: deps build # bring-up and failover times, compared with a manual setup
	go run ./e2e/bench bringup

.PHONY: bench-crash
bench-crash: deps build # client outage after the master process is killed, compared with plain Sentinel
	go run ./e2e/bench crash

.PHONY: bench-node-loss
bench-node-loss: # write outage after a power cut of the master's machine, with and without lost_after; needs root
	@.ci/machines -v -run '^TestNodeLoss$$' ./e2e/machines/loss

.PHONY: bench-clients
bench-clients: deps build # how each kind of master change affects the clients of docs/guides/clients.md
	@.ci/install clients
	go run ./e2e/bench clients

.PHONY: bench-footprint
bench-footprint: deps build # resource usage of an idle agent, and of spec check and plan with 1,000 groups
	go run ./e2e/bench footprint
	go run ./e2e/bench spec

.PHONY: bench-fleet
bench-fleet: deps build # 10 and 200 agents on one Consul, with Redis modelled: bring-up, one change, and idle load
	go run ./e2e/bench fleet

.PHONY: bench-page
bench-page: deps consul # the web UI with 200 modelled nodes (or AGENTS=1000): first load, an update, and coordinator resource usage
	@REDFLEET_PAGE_AGENTS=$(or $(AGENTS),200) $(FULL) -run '^TestPageLong$$' ./e2e/bench

.PHONY: bench-cluster
bench-cluster: deps build # creating a cluster and moving 4,096 slots, compared with redis-cli
	go run ./e2e/bench cluster

.PHONY: bench-proxy
bench-proxy: deps build # the proxy compared with HAProxy and no proxy; with 10,000 idle connections; with misbehaving clients; select with FLAGS="--only speed --conns 50"
	@.ci/install clients
	go run ./e2e/bench proxy $(FLAGS)

.PHONY: bench-proxy-crash
bench-proxy-crash: deps build # the worst of 100 master crashes, through a proxy
	go run ./e2e/bench proxy-crash

.PHONY: bench-synchronous
bench-synchronous: deps build # a synchronous group compared with an acknowledged one without WAIT, through a proxy; or FLAGS="--baseline fast"
	go run ./e2e/bench synchronous $(FLAGS)

.PHONY: bench-size
bench-size: deps $(if $(REDFLEET_BINARY),,build) ## restarts, stalls and crashes with data: GB=0.4 EVENTS=crash,hung LEVELS=plain,fast,synchronous
	@go run ./e2e/bench size --redfleet $(or $(REDFLEET_BINARY),bin/redfleet) $(if $(GB),--gb $(GB)) \
		--events '$(EVENTS)' --levels '$(LEVELS)' $(FLAGS)

.PHONY: bench-unattended
bench-unattended: deps $(if $(REDFLEET_BINARY),,build) ## a cluster's failures without an operator: EVENTS=cold-start,partition SETUPS=redfleet,plain; needs root
	@.ci/install disks
	@.ci/consul >/dev/null
	@go run ./e2e/bench unattended --redfleet $(or $(REDFLEET_BINARY),bin/redfleet) --events '$(EVENTS)' --setups '$(SETUPS)' $(FLAGS)

.PHONY: bench-backup
bench-backup: deps build # a backup of 2 GB (or GB=0.2) under load and its impact on clients, compared with redis-cli --rdb
	go run ./e2e/bench backup $(if $(GB),--gb $(GB))

.PHONY: bench-analyze
bench-analyze: deps build # backup analyze of 10 million keys (or KEYS=1000000), compared with the engine's load
	go run ./e2e/bench analyze $(if $(KEYS),--keys $(KEYS))

.PHONY: bench-compare
bench-compare: deps build # compare of 2 million keys (or KEYS=200000) on three servers, under writes
	go run ./e2e/bench compare $(if $(KEYS),--keys $(KEYS))

.PHONY: bench-restore
bench-restore: deps build # a restore and an import of 2 million keys (or KEYS=200000), compared with the engine's load and sync
	go run ./e2e/bench restore $(if $(KEYS),--keys $(KEYS)) $(if $(ONLY),--only $(ONLY))

.PHONY: bench-tls
bench-tls: deps build # TLS compared with plaintext: GET and SET directly and through a proxy, a bring-up, a failover
	go run ./e2e/bench tls

.PHONY: bench-masters
bench-masters: deps build # kill the masters of 30 real groups simultaneously
	go run ./e2e/bench masters

.PHONY: fuzz
fuzz: # fuzz each parser of external input for 1 minute (or FUZZ_TIME=10m) and save new inputs
	@.ci/fuzz

.PHONY: mutants
mutants: # mutate each guard and check that a test fails; SET=master or rest, SHARE=3/10 and SAMPLE=500 select some
	@go -C .ci/tools build -o $(CURDIR)/bin/mutants ./mutants
	bin/mutants -set $(or $(SET),all) -share $(or $(SHARE),1/1) -sample $(or $(SAMPLE),0) -seed $(SEED) -report dist/mutants.txt

.PHONY: clean
clean: ## remove bin/ and dist/
	rm -rf bin dist
