# What you can make here; `make` alone lists it.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DELETE_ON_ERROR:
.DEFAULT_GOAL := help
MAKEFLAGS += --no-builtin-rules

LAB_DIR ?= .lab
# `redfleet version` says the commit where there is one: not in a source archive.
BUILD_VCS := $(if $(shell git rev-parse --verify --quiet HEAD 2>/dev/null),true,false)
# The timeout is for a package that hangs. e2e/loopback/fleettest runs beside all the others, and
# so takes as long as all of them: 6 to 9 minutes on two cores. There are more
# tests at once than cores, since most of them wait for a failover. Vet is part of
# make check; here it would take an eighth of the time.
TEST_FLAGS := -race -count=1 -vet=off -parallel=4 -timeout=15m
# A program with the race detector waits a second at its exit for reports of other
# goroutines (atexit_sleep_ms). There are 60 of them and what they start, and
# goroutines end before their owner here.
test test-long: export GORACE := atexit_sleep_ms=50

.PHONY: help
help: ## list what you can make
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: build
build: ## bin/redfleet, one static binary
	CGO_ENABLED=0 go build -trimpath -buildvcs=$(BUILD_VCS) -ldflags "-s -w $(if $(filter true,$(BUILD_VCS)),-X main.release=$$(packaging/version.sh))" -o bin/redfleet ./cmd/redfleet

.PHONY: deps
deps: ## install through apt what is missing: the Redis server, Sentinel and client
	@.ci/install

.PHONY: lab
lab: deps build ## a highly available Redis on this machine: three nodes, verified
	bin/redfleet lab up --dir $(LAB_DIR)

.PHONY: lab-down
lab-down: ## end the lab, every process and file of it
	bin/redfleet lab down --dir $(LAB_DIR)

.PHONY: test
test: deps consul ## the tests of every change, on real Redis, Sentinel and Consul, with the race detector
	@# What takes longest begins first.
	go test $(TEST_FLAGS) $(TEST_MORE) ./e2e/loopback/fleettest ./...

.PHONY: test-long
test-long: deps consul ## the tests that wait for Sentinel's own times, or repeat a thing many times
	@.ci/install clients
	@.ci/install apps
	@.ci/install page
	@.ci/install stores
	@.ci/install capture
	@.ci/long

.PHONY: test-page
test-page: deps consul ## the page in Chromium, on real labs: a line for each thing that it follows; renews the screenshots in docs/images
	@.ci/install page
	@REDFLEET_PAGE_SHOTS=$(CURDIR)/docs/images go test -tags long -count=1 -vet=off -parallel=1 -timeout=15m -v ./e2e/loopback/page | \
		sed -uE 's/^ +[a-z_]+\.go:[0-9]+: (page )/\1/'

.PHONY: test-apps
test-apps: deps ## job queues and socket.io through the proxy during switchover, rollout, reload, crash and rotation: one line each
	@.ci/install apps
	@REDFLEET_APPS_FULL=1 go test -tags long -count=1 -vet=off -timeout=40m -v ./e2e/loopback/apps | \
		sed -uE 's/^ +[a-z_]+\.go:[0-9]+: (app )/\1/'

.PHONY: test-engines
test-engines: deps consul ## what depends on the engine, on Redis 6.2 to 8.8 and Valkey 9.1 from conda-forge
	@.ci/engines

.PHONY: consul
consul: ## find a Consul for the tests, or build one (once, 4 to 10 minutes)
	@.ci/consul

.PHONY: check
check: ## golangci-lint with vet, staticcheck and formatting; shellcheck; cppcheck; the linters and type checkers of e2e/loopback/apps; the imports' direction
	@.ci/install check
	.ci/check

.PHONY: deb
deb: ## dist/redfleet_<version>_<arch>.deb; the same commit gives the same bytes
	@packaging/build.sh deb

.PHONY: rpm
rpm: ## the same files as an .rpm; it is built, and tested nowhere
	@packaging/build.sh rpm

.PHONY: e2e
e2e: ## builds the .deb, then all tests on machines: 3, 6 and 12 nodes, faults, packages; needs root
	@.ci/e2e

.PHONY: e2e-machines
e2e-machines: ## the machines for end-to-end tests (e2e/harness/machine), tested themselves; needs root
	@.ci/e2e ./e2e/harness/machine

.PHONY: e2e-change
e2e-change: deps consul ## every kind of change while 16 connections write, a line for each; then 50 groups on 30 nodes
	@.ci/engines --fetch redis-8.8.0 valkey-9.1.0
	@REDFLEET_CHANGE_FULL=1 go test -tags long -count=1 -vet=off -p=1 -timeout=30m -v -run '^TestChange(Everything|ManyGroups)Long$$' ./e2e/loopback/change ./e2e/loopback/fleettest | \
		sed -uE 's/^ +[a-z_]+\.go:[0-9]+: (change kind=)/\1/'

.PHONY: e2e-users
e2e-users: deps ## users through failover, restart, replacement, recover and upgrade on each engine, a line for each; each right of redfleet's own is taken away
	@.ci/engines --fetch redis-8.8.0 valkey-9.1.0
	@REDFLEET_USERS_FULL=1 go test -tags long -count=1 -vet=off -parallel=6 -timeout=30m -v ./e2e/loopback/users | \
		sed -uE 's/^ +[a-z_]+\.go:[0-9]+: (users step=)/\1/'

.PHONY: e2e-tls
e2e-tls: deps ## from clear to TLS and back while clients write, the master killed at each step, a line for each; on four engines
	@.ci/engines --fetch redis-7.2.11 redis-8.8.0 valkey-9.1.0
	@.ci/install capture
	@REDFLEET_TLS_FULL=1 go test -tags long -count=1 -vet=off -parallel=4 -timeout=60m -v ./e2e/loopback/tls | \
		sed -uE 's/^ +[a-z_]+\.go:[0-9]+: (tls )/\1/'

.PHONY: e2e-cluster
e2e-cluster: deps ## a cluster with 200,000 keys is scaled, rebalanced, restarted and failed over while a client writes, a line for each
	@REDFLEET_CLUSTER_FULL=1 go test -tags long -count=1 -vet=off -parallel=1 -timeout=30m -v ./e2e/loopback/cluster | \
		sed -uE 's/^ +[a-z_]+\.go:[0-9]+: (change kind=)/\1/'

.PHONY: e2e-site
e2e-site: deps ## a site is lost under load, its standby promoted, the old one demoted, and all goes home again: a line for each step
	@go test -tags long -count=1 -vet=off -parallel=1 -timeout=15m -v ./e2e/loopback/site | \
		sed -uE 's/^ +[a-z_]+\.go:[0-9]+: (site step=)/\1/'

.PHONY: e2e-backup
e2e-backup: deps ## backups are taken, proven and restored, also to the second and into other topologies, and data is imported: a line for each case
	@.ci/engines --fetch redis-8.8.0 valkey-9.1.0
	@.ci/install stores
	@REDFLEET_BACKUP_FULL=1 go test -tags long -count=1 -vet=off -parallel=1 -timeout=30m -v ./e2e/loopback/backup | \
		sed -uE 's/^ +[a-z_]+\.go:[0-9]+: (backup case=)/\1/'

.PHONY: e2e-roles
e2e-roles: deps consul ## each role against each verb, by command line, API and page: the table of docs/security/access-control.md
	@go test -tags long -count=1 -vet=off -timeout=15m -v ./e2e/loopback/roles

.PHONY: e2e-slots
e2e-slots: deps ## slots move on four engines, with a kill at each step, and under 50,000 writes a second
	@.ci/engines --fetch redis-7.4.7 redis-8.8.0 valkey-9.1.0
	@REDFLEET_CLUSTER_FULL=1 go test -tags long -count=1 -vet=off -parallel=4 -timeout=30m -run '^TestClusterMove.+Long$$' -skip Busy ./e2e/loopback/fleettest
	@REDFLEET_CLUSTER_FULL=1 go test -tags long -count=1 -vet=off -v -run '^TestClusterMoveBusyLong$$' ./e2e/loopback/fleettest

.PHONY: e2e-proxy
e2e-proxy: deps build ## failover, drain, restart, crash, and a proxy's upgrade and move, under nine clients that know one address
	@.ci/install clients
	go run ./e2e/bench proxied

.PHONY: e2e-alerts
e2e-alerts: deps consul ## real Prometheus on 100 groups: no alert for a planned operation, the right one for each fault
	@.ci/install clients
	@REDFLEET_ALERTS_FULL=1 go test -tags long -count=1 -vet=off -timeout=30m -v ./e2e/loopback/alerts | \
		sed -uE -e '/^=== |--- PASS|^PASS$$|^ok /d' -e 's/^ +[a-z_]+\.go:[0-9]+: (alerts )/\1/'

.PHONY: e2e-dashboards
e2e-dashboards: deps consul ## real Prometheus on a lab: each query of the dashboards has data; then the metrics beside redis_exporter's
	@.ci/install clients
	@go test -tags long -count=1 -vet=off -v ./e2e/loopback/dashboards | sed -uE 's/^ +[a-z_]+\.go:[0-9]+: (dashboard|exporter) /\1 /'

.PHONY: e2e-suite
e2e-suite: deps build ## Redis's own tests at a server and through a proxy: those that fail only there
	@.ci/install clients
	go run ./e2e/bench suite

.PHONY: e2e-matrix
e2e-matrix: ## each engine on each Debian: bring-up, failover, rejoin, as a table; needs root
	@.ci/engines --fetch redis-8.8.0 valkey-9.1.0
	@E2E_TIMEOUT=30m .ci/e2e ./e2e/machines/matrix

# A schedule comes from its seed; the usual 60 faults are of all kinds.
SEED ?= 1
FAULTS ?= 60

.PHONY: chaos
chaos: ## faults on machines while clients write: SEED=1 FAULTS=60, or KINDS='kill master,loss'; TOPOLOGY=cluster; table, history and timeline in dist/; needs root
	@mkdir -p dist
	@rm -f dist/power.* dist/consul.* dist/chaos.*
	@status=0; SEED=$(SEED) FAULTS=$(FAULTS) $(if $(KINDS),KINDS='$(KINDS)' E2E_RUN='^TestChaos$$') E2E_TIMEOUT=60m CHAOS_DIR=$(CURDIR)/dist .ci/e2e ./e2e/machines/chaos || status=$$?; \
		for table in power consul chaos; do if [[ -e dist/$$table.txt ]]; then echo; cat dist/$$table.txt; fi; done; exit $$status

.PHONY: vagrant-box
vagrant-box: ## the box for Vagrant's lxc provider; prints its path; needs root
	@.ci/install vagrant
	@go run ./vagrant/box

.PHONY: vagrant-test
vagrant-test: ## a real `vagrant up` to verified, halt of the master, return, destroy, on lxc; needs root
	@[[ $$(id -u) == 0 ]] || { echo "make vagrant-test makes real machines (namespaces, mounts, cgroups): run it as root, for example sudo -E make vagrant-test" >&2; exit 1; }
	@REDFLEET_BOX_FILE=$$($(MAKE) --no-print-directory vagrant-box) .ci/e2e ./e2e/machines/vagrant

SEEDS ?= 1000
.PHONY: sim
sim: ## the simulation: SEEDS=10000 many, SEED=123 one with all that happens, SCHEDULE=file one again, TOPOLOGY=cluster or proxies
	@go run ./e2e/sim/simulate --seeds $(SEEDS) $(if $(TOPOLOGY),--topology $(TOPOLOGY)) $(if $(KNOWN),--known $(KNOWN)) $(if $(filter command environment,$(origin SEED)),--seed $(SEED)) $(if $(SCHEDULE),--schedule $(SCHEDULE))

.PHONY: test-overlap
test-overlap: ## each operation against each interruption in the simulation, as a table; CELLS=REGEX for a part
	@go run ./e2e/sim/simulate --topology overlap --cells '$(CELLS)'

.PHONY: sim-cuts
sim-cuts: ## each kind of operation in the simulation, with a kill at each of its labelled steps
	@GOMAXPROCS=1 GODEBUG=asyncpreemptoff=1 GOGC=400 go test -tags cuts -count=1 -timeout=60m -v -run '^TestOperationsUnderCuts$$' ./e2e/sim

.PHONY: sim-bugs
sim-bugs: ## puts bugs back on purpose and shows that the simulation finds each within 2,000 seeds
	@go run ./e2e/sim/simulate --bugs --seeds 2000

.PHONY: bench
bench: bench-bringup bench-crash bench-clients bench-footprint bench-fleet bench-masters bench-cluster bench-proxy bench-backup bench-tls ## all benches

.PHONY: bench-bringup
bench-bringup: deps build ## from nothing to verified, and a failover, each beside the same by hand
	go run ./e2e/bench bringup

.PHONY: bench-crash
bench-crash: deps build ## the master's process is killed: the gap at clients, beside plain Sentinel
	go run ./e2e/bench crash

.PHONY: bench-clients
bench-clients: deps build ## the master moves, in each way that there is: what the clients of docs/guides/clients.md see of it
	@.ci/install clients
	go run ./e2e/bench clients

.PHONY: bench-footprint
bench-footprint: deps build ## what an agent at rest costs
	go run ./e2e/bench footprint

.PHONY: bench-fleet
bench-fleet: deps build ## 10, 100 and 1,000 agents on one Consul, with Redis modelled: coming up, one change, and at rest
	go run ./e2e/bench fleet

.PHONY: bench-page
bench-page: deps consul ## the page on 1,000 modelled nodes: its first picture, a change, and what the coordinator needs for it
	@.ci/install page
	@REDFLEET_PAGE_AGENTS=1000 go test -tags long -count=1 -vet=off -timeout=30m -v -run '^TestPageLong$$' ./e2e/bench | \
		sed -uE 's/^ +[a-z_]+\.go:[0-9]+: (page )/\1/'

.PHONY: bench-cluster
bench-cluster: deps build ## a cluster is made, and 4,096 slots move, each beside redis-cli
	go run ./e2e/bench cluster

.PHONY: bench-proxy
bench-proxy: deps build ## the proxy beside HAProxy and no proxy; with 10,000 idle connections; beside clients that misbehave
	@.ci/install clients
	go run ./e2e/bench proxy

.PHONY: bench-backup
bench-backup: deps build ## a backup of 2 GB (GB=0.2: less) under load, beside redis-cli --rdb; what clients feel of it
	go run ./e2e/bench backup $(if $(GB),--gb $(GB))

.PHONY: bench-tls
bench-tls: deps build ## TLS beside clear: GET and SET at a server and through a proxy, a bring-up, a failover
	go run ./e2e/bench tls

.PHONY: bench-masters
bench-masters: deps build ## the masters of 30 groups of real servers are killed at once
	go run ./e2e/bench masters

.PHONY: fuzz
fuzz: ## fuzzes each reader of foreign text for 5 minutes (FUZZ_TIME=30s: shorter) and keeps what it found
	@.ci/fuzz

.PHONY: mutants
mutants: ## changes each guard, one at a time: a test must notice. SHARE=3/10 for a part of them
	@go -C .ci/tools build -o $(CURDIR)/bin/mutants ./mutants
	bin/mutants -share $(or $(SHARE),1/1) -report dist/mutants.txt

.PHONY: tests-list
tests-list: ## renew .ci/tests.txt, .ci/long.txt and .ci/e2e.txt, the lists of tests that .ci/run must see run
	.ci/run --list

.PHONY: clean
clean: ## remove what was built; a running lab is left alone
	rm -rf bin dist
