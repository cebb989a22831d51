# Builds, demonstrates and tests picket. Run `make` to list the targets.
.DEFAULT_GOAL := help
SHELL := /bin/bash

# Packages and tarballs install Go in these directories without adding them to PATH.
export PATH := $(PATH):/usr/local/go/bin:/usr/lib/go-1.26/bin
# VCS stamping is off, because it fails in a clone that another user owns, as in CI.
export GOFLAGS := $(GOFLAGS) -buildvcs=false -trimpath
# Use the same setting for builds, tests, vet and staticcheck, so that they share the build cache.
export CGO_ENABLED := 0
export STATICCHECK := v0.8.2
export EXHAUSTIVE := v0.18.0
export GOVULNCHECK := v1.11.0
export NFPM := v2.46.3

VERSION ?= $(shell cat packaging/VERSION)$(shell git rev-parse --short=9 HEAD 2>/dev/null | sed 's/^/+g/')
LDFLAGS := -s -w -X github.com/picket-ha/picket/internal/daemon/node.Version=$(VERSION)
PREFIX ?= /usr
DESTDIR ?=
BIN ?= bin
PROGRAMS ?= picket picket-lab
SHARE = $(PREFIX)/share
# Runs a command with a set of test tools. For root, missing tools are installed in a private layer.
WITH := packaging/dev/with-tools.sh
UNITS := $(wildcard $(addprefix packaging/picket*.,service socket slice))

.PHONY: help
help: ## show this help
	@awk 'BEGIN {FS = ":.*## "} /^[a-z-]+:.*## / {printf "  make %-14s %s\n", $$1, $$2} /^## / {printf "\n%s\n", substr($$0, 4)}' $(MAKEFILE_LIST)

## Build and install
.PHONY: build
build: go ## build bin/picket and bin/picket-lab (static binaries; no C compiler needed)
	@echo 'Building $(PROGRAMS:%=$(BIN)/%). The first build takes a few minutes; later builds take seconds.'
	@packaging/dev/progress.sh -ldflags '$(LDFLAGS)' -o $(BIN)/ $(PROGRAMS:%=./cmd/%)

.PHONY: demo
demo: ## demonstrate failover in a three-node cluster (about a minute; does not require root)
	@echo 'The demo builds picket, creates a three-node cluster in Linux namespaces on this'
	@echo 'machine, and runs six failure scenarios. Press Ctrl-C to stop it at any time.'
	@$(MAKE) --no-print-directory namespaces build
	@echo
	@$(WITH) lab $(BIN)/picket-lab demo

# A cross-compiled binary cannot run on this machine.
COMPLETION = $(if $(GOARCH),env -u GOARCH go run ./cmd/picket,$(BIN)/picket) completion

# The man pages show the release version and the commit date.
DAY = $(shell date -u -d "@$${SOURCE_DATE_EPOCH:-$$(git log -1 --format=%ct 2>/dev/null)}" +%F 2>/dev/null)
MANUAL = env -u GOARCH go run ./packaging/manual -version '$(firstword $(subst +, ,$(VERSION)))' -date '$(DAY)'

.PHONY: install
install: build ## install the programs, systemd units, Unix groups, man pages, completions and manual under $(DESTDIR)$(PREFIX)
	install -D -m 0755 -t $(DESTDIR)$(PREFIX)/bin $(PROGRAMS:%=$(BIN)/%)
	install -d $(DESTDIR)$(PREFIX)/lib/systemd/system
	install -m 0644 -t $(DESTDIR)$(PREFIX)/lib/systemd/system $(UNITS)
	cd $(DESTDIR)$(PREFIX)/lib/systemd/system && sed -i 's#/usr/bin/picket#$(PREFIX)/bin/picket#g' $(notdir $(UNITS))
	install -D -m 0644 packaging/picket.sysusers $(DESTDIR)$(PREFIX)/lib/sysusers.d/picket.conf
	install -D -m 0644 packaging/picket.needrestart $(DESTDIR)/etc/needrestart/conf.d/picket.conf
	install -D -m 0644 -t $(DESTDIR)$(PREFIX)/lib/firewalld/services packaging/firewall/*.xml
	install -D -m 0644 packaging/firewall/picket.ufw $(DESTDIR)/etc/ufw/applications.d/picket
	$(MANUAL) $(DESTDIR)$(SHARE)/man
	install -D -m 0755 -t $(DESTDIR)$(SHARE)/picket packaging/keepalived.sh
	install -D -m 0644 -t $(DESTDIR)$(SHARE)/picket/schemas packaging/schemas/*.json
	install -D -m 0644 -t $(DESTDIR)$(SHARE)/picket/monitoring packaging/monitoring/*.{yml,json}
	find packaging/{ansible,cloud-init} -type f ! -name README.md -print0 | cut -z -d / -f 2- | xargs -0 -I {} install -D -m 0644 packaging/{} $(DESTDIR)$(SHARE)/picket/{}
	install -d $(DESTDIR)$(SHARE)/{bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}
	$(COMPLETION) bash > $(DESTDIR)$(SHARE)/bash-completion/completions/picket
	$(COMPLETION) zsh > $(DESTDIR)$(SHARE)/zsh/site-functions/_picket
	$(COMPLETION) fish > $(DESTDIR)$(SHARE)/fish/vendor_completions.d/picket.fish
	@# The web UI for Cockpit, which discovers it by its directory if Cockpit is installed.
	install -D -m 0644 -t $(DESTDIR)$(SHARE)/cockpit/picket $(filter-out %/web.js %/elsewhere.js %/worker.js,$(wildcard internal/api/web/page/*.js)) internal/api/web/page/{style.css,cockpit/*}
	@# Messages refer to pages by their path in the repository, so the manual keeps its directory layout.
	install -d $(DESTDIR)$(SHARE)/doc/picket
	install -m 0644 README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md LICENSE $(DESTDIR)$(SHARE)/doc/picket
	find docs examples -type f -print0 | xargs -0 -I {} install -D -m 0644 {} $(DESTDIR)$(SHARE)/doc/picket/{}
	grep -rhoE '(cmd|consensus|fencing|heartbeat|integration|internal|packaging|resources)/[a-z/]*(DESIGN|README)\.md' docs | sort -u | \
		xargs -I {} install -D -m 0644 {} $(DESTDIR)$(SHARE)/doc/picket/{}
	@[ -n "$(DESTDIR)" ] || for g in picket picket-operators; do getent group $$g >/dev/null || groupadd --system $$g || \
		echo "note: cannot create the Unix group $$g, which gives access to users other than root; run: groupadd --system $$g"; done
	@[ -n "$(DESTDIR)" ] || $(PREFIX)/bin/picket reload --units-only

.PHONY: packages
packages: go ## build a deb and an rpm in out/packages (OUT=DIR changes the directory; GOARCH=arm64 cross-compiles)
	@VERSION='$(VERSION)' packaging/release/packages.sh

## Test
ALL_TIERS = simulation checks big-endian slow race labs

.PHONY: test
test: go ## static checks, unit tests and the most valuable integration tests (under 10 minutes on 2 cores, once compiled)
	@$(WITH) test packaging/dev/test.sh checks unit integration cluster

.PHONY: test-all
test-all: go ## every test except the virtual machines, with the race detector and a big-endian processor
	@OUT=$${OUT:-out/test-all} $(WITH) all packaging/dev/test.sh $(ALL_TIERS)

.PHONY: quick
quick: go ## gofmt, and the unit tests that your changes affect; Go reuses the results of the others
	@packaging/dev/verify.sh gofmt
	go test ./...

.PHONY: verify
verify: go ## only the static checks: gofmt, go vet, staticcheck, exhaustive switches, go.mod, known vulnerabilities, systemd units
	@OUT=$${OUT:-out/verify} packaging/dev/test.sh checks

.PHONY: unit
unit: go ## only the unit tests
	@OUT=$${OUT:-out/unit} packaging/dev/test.sh unit

.PHONY: integration
integration: go ## only the tests of single packages that need namespaces or external programs
	@OUT=$${OUT:-out/integration} $(WITH) test packaging/dev/test.sh integration

.PHONY: cluster
cluster: go ## only the tests of whole clusters in namespaces
	@OUT=$${OUT:-out/cluster} $(WITH) test packaging/dev/test.sh cluster

.PHONY: race
race: go ## only the tests of the packages that have goroutines, under the race detector
	@OUT=$${OUT:-out/race} $(WITH) all packaging/dev/test.sh race

.PHONY: big-endian
big-endian: go ## only the unit tests of wire formats, stored data and eBPF assembly, for s390x under qemu-user
	@OUT=$${OUT:-out/big-endian} packaging/dev/test.sh big-endian

.PHONY: slow
slow: go ## the tests that make race omits, including the slow ones
	@OUT=$${OUT:-out/slow} $(WITH) all packaging/dev/test.sh simulation slow labs

.PHONY: vm
vm: go ## only the tests on QEMU machines, which have their own kernels, BMCs and disks
	@OUT=$${OUT:-out/vm} $(WITH) vm packaging/dev/test.sh vm

.PHONY: sim
sim: go ## the simulator's general random worlds (SEEDS=2000)
	go test -count=1 -timeout 24h ./integration/sim -run 'TestSeeds$$' -seeds $${SEEDS:-2000}

## Long-running tests, benchmarks and maintenance
.PHONY: year
year: go namespaces ## a year of random failures and maintenance, compressed into an hour (SEED=1, WEEKS=52; parallel runs: YEARS=1; two nodes: PAIR=bmc or machine; without PostgreSQL: POSTGRES=false; with proof: expiry: EXPIRY=true)
	$(WITH) test go run ./integration/year -pair="$$PAIR" -seed $${SEED:-1} -weeks $${WEEKS:-52} -years $${YEARS:-1} -postgres=$${POSTGRES:-true} -expiry=$${EXPIRY:-false}

.PHONY: sim-long
sim-long: go ## the simulator, for hours: SCALE=40 times the random worlds of make test-all, beginning with seed FROM=1
	go test -count=1 -tags slow -timeout 24h ./integration/sim -scale $${SCALE:-40} -from $${FROM:-1}

.PHONY: model
model: go ## model-check the real state machine in a small cluster (DEPTH=8, which takes minutes and gigabytes of memory)
	go test -count=1 -tags slow -timeout 24h -v ./integration/model -run EverySchedule -depth $${DEPTH:-8}

.PHONY: cluster-long
cluster-long: go namespaces ## repeat every cluster test in namespaces (COUNT=20)
	PICKET_STORIES_REPEAT=$${COUNT:-20} $(WITH) all go test -count=1 -tags integration,slow -timeout 24h -v ./integration/e2e
	$(WITH) all go test -count=$${COUNT:-20} -tags integration,slow -p 1 -timeout 24h ./integration/netlab/... ./cmd/picket-lab

.PHONY: soak
soak: namespaces build ## on an idle machine, for hours: repeat the demo's scenarios (COUNT=50) and the tests' faults, with limits on the real clock
	$(WITH) lab go run ./integration/soak -picket bin/picket -count $${COUNT:-50}
	@OUT=$${OUT:-out/soak-tests} $(WITH) all packaging/dev/test.sh soak

.PHONY: stress
stress: namespaces build ## a healthy cluster under CPU, memory and fsync load, with and without realtime scheduling (STRESS=10m each, TIMING=default)
	$(WITH) all go run ./integration/stress -picket bin/picket -for $${STRESS:-10m} -timing $${TIMING:-default}

.PHONY: endurance
endurance: namespaces build ## check for leaks of memory, file descriptors, goroutines and disk space during hours of failovers (FOR=2h; two nodes: PAIR=1)
	$(WITH) test go run ./integration/endurance -picket bin/picket -for $${FOR:-2h} $${PAIR:+-pair -out out/endurance-pair}

.PHONY: vm-figures
vm-figures: go namespaces ## repeat the virtual machine tests and tabulate the results (ROUNDS=5, CUTS=20; about 50 minutes)
	@mkdir -p out
	PICKET_VM_FIGURES=$(CURDIR)/out/vmlab.md PICKET_VM_ROUNDS=$${ROUNDS:-5} PICKET_VM_CUTS=$${CUTS:-20} $(WITH) vm go test -count=1 -tags vm -timeout 5h -v -run TestFigures ./integration/vmlab
	@cat out/vmlab.md

.PHONY: fuzz
fuzz: go ## run each fuzz target for a fixed time (FUZZTIME=20s), or for 10^7 or 10^6 executions (FUZZ=count)
	@packaging/dev/fuzz.sh

.PHONY: bench
bench: go namespaces ## measure the phases of a failover (results in out/bench), and run the Go benchmarks
	$(WITH) test go test -tags integration,slow -run '^$$' -bench . -skip BenchmarkCompare -benchtime 1x -timeout 120m ./integration/bench
	$(WITH) test go test -tags integration,slow -run '^$$' -bench . -benchtime $${BENCHTIME:-1s} -p 1 -timeout 60m $$(go list -tags integration,slow ./... | grep -v /integration/bench)

.PHONY: compare
compare: go namespaces ## compare outages with keepalived and Pacemaker (RUNS=20, PARALLEL=5, CASES=REGEXP; results in out/bench; about 12 minutes)
	$(WITH) all go test -tags integration,slow -run '^$$' -bench '^BenchmarkCompare$$' -benchtime 1x -timeout 0 ./integration/bench \
		-args -runs $${RUNS:-20} -labs $${PARALLEL:-5} -cases "$${CASES:-}"

.PHONY: compare-docs
compare-docs: ## copy the tables and the chart of the last "make compare" into the manual
	cp out/bench/failover-comparison.svg docs/images/
	sed -i -e '/^<!-- begin results/,/^<!-- end results/{/^<!--/!d}' -e '/^<!-- begin results/r out/bench/failover-comparison.md' \
		docs/benchmarks.md

.PHONY: golden
golden: go ## regenerate the golden files and the generated reference pages, and list what changed
	go test -count=1 ./internal/config ./internal/importer/heartbeat ./internal/importer/keepalived ./internal/importer/pacemaker ./cmd/picket/cli ./consensus/reason -update
	@for p in $$(grep -rl --include='*_test.go' cockroachdb/datadriven . | xargs -n 1 dirname | sort -u); do go test -count=1 -skip 'Seeds|Mutant' $$p -rewrite || exit 1; done
	git diff --stat -- '*testdata*' docs

.PHONY: release-check
release-check: go ## the tests that a release requires: every tier, with no upgrade or virtual machine test skipped
	@OUT=$${OUT:-out/release-check} $(WITH) all packaging/dev/test.sh --release $(ALL_TIERS) vm

.PHONY: release
release: go ## test, package and tag a release from a clean main; URL=https://... also builds the site and signed repositories
	@env -u VERSION -u MAKEFLAGS -u MAKELEVEL packaging/release/release.sh

.PHONY: publish
publish: ## publish a release: push main and its tags, and upload the site (TO=HOST:DIR)
	@packaging/release/publish.sh

.PHONY: clean
clean: ## remove bin/ and out/
	rm -rf bin out

# These targets check prerequisites and report what is missing.
.PHONY: linux go namespaces
linux:
	@packaging/dev/host.sh linux
go: linux
	@packaging/dev/host.sh go
namespaces: linux
	@$(WITH) lab packaging/dev/host.sh namespaces
