# picket: build, demonstrate, test. `make` alone tells what there is.
.DEFAULT_GOAL := help
SHELL := /bin/bash

# Where packages and tarballs put Go without putting it into PATH.
export PATH := $(PATH):/usr/local/go/bin:/usr/lib/go-1.26/bin
# A clone owned by another user (CI) must build too: git refuses to answer Go there.
export GOFLAGS := $(GOFLAGS) -buildvcs=false -trimpath
# Programs are built without C, and so are tests and what vet and staticcheck ask for: everything is compiled once.
export CGO_ENABLED := 0
export STATICCHECK := v0.8.2
export GOVULNCHECK := v1.11.0
export NFPM := v2.46.3

VERSION ?= $(shell cat packaging/VERSION)$(shell git rev-parse --short=9 HEAD 2>/dev/null | sed 's/^/+g/')
LDFLAGS := -s -w -X github.com/picket-ha/picket/cmd/picket/node.Version=$(VERSION)
PREFIX ?= /usr
DESTDIR ?=
BIN ?= bin
PROGRAMS ?= picket picket-lab
SHARE = $(PREFIX)/share
# Runs a command with a set of test tools, which root gets privately if they are not installed.
WITH := packaging/with-tools.sh
UNITS := $(wildcard $(addprefix packaging/picket*.,service socket slice))

.PHONY: help
help: ## show this help
	@awk 'BEGIN {FS = ":.*## "} /^[a-z-]+:.*## / {printf "  make %-14s %s\n", $$1, $$2} /^## / {printf "\n%s\n", substr($$0, 4)}' $(MAKEFILE_LIST)

## Use it
.PHONY: build
build: go ## build bin/picket and bin/picket-lab (static, no C needed)
	@echo 'Building $(PROGRAMS:%=$(BIN)/%). The first build takes some minutes, later ones seconds.'
	@packaging/progress.sh -ldflags '$(LDFLAGS)' -o $(BIN)/ $(PROGRAMS:%=./cmd/%)

.PHONY: demo
demo: ## watch three nodes fail over for about a minute (root or not)
	@echo 'This builds picket, makes a cluster of three nodes in namespaces of this machine,'
	@echo 'and breaks it in six ways. Ctrl-C ends it at any time.'
	@$(MAKE) --no-print-directory namespaces build
	@echo
	@$(WITH) lab $(BIN)/picket-lab demo

# A binary for another machine does not run here.
COMPLETION = $(if $(GOARCH),env -u GOARCH go run ./cmd/picket,$(BIN)/picket) completion

# The man pages name the release, and the day of the commit.
DAY = $(shell date -u -d "@$${SOURCE_DATE_EPOCH:-$$(git log -1 --format=%ct 2>/dev/null)}" +%F 2>/dev/null)
MANUAL = env -u GOARCH go run ./packaging/manual -version '$(firstword $(subst +, ,$(VERSION)))' -date '$(DAY)'

.PHONY: install
install: build ## install programs, unit, group, man pages, completions, docs under $(DESTDIR)$(PREFIX)
	install -D -m 0755 -t $(DESTDIR)$(PREFIX)/bin $(PROGRAMS:%=$(BIN)/%)
	install -d $(DESTDIR)$(PREFIX)/lib/systemd/system
	install -m 0644 -t $(DESTDIR)$(PREFIX)/lib/systemd/system $(UNITS)
	cd $(DESTDIR)$(PREFIX)/lib/systemd/system && sed -i 's#/usr/bin/picket#$(PREFIX)/bin/picket#g' $(notdir $(UNITS))
	install -D -m 0644 packaging/picket.sysusers $(DESTDIR)$(PREFIX)/lib/sysusers.d/picket.conf
	install -D -m 0644 packaging/picket.needrestart $(DESTDIR)/etc/needrestart/conf.d/picket.conf
	$(MANUAL) $(DESTDIR)$(SHARE)/man
	install -D -m 0755 -t $(DESTDIR)$(SHARE)/picket packaging/keepalived.sh
	install -D -m 0644 -t $(DESTDIR)$(SHARE)/picket/monitoring packaging/monitoring/*.{yml,json}
	install -d $(DESTDIR)$(SHARE)/{bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}
	$(COMPLETION) bash > $(DESTDIR)$(SHARE)/bash-completion/completions/picket
	$(COMPLETION) zsh > $(DESTDIR)$(SHARE)/zsh/site-functions/_picket
	$(COMPLETION) fish > $(DESTDIR)$(SHARE)/fish/vendor_completions.d/picket.fish
	@# The page in Cockpit, where that is installed: it finds packages by their directory.
	install -D -m 0644 -t $(DESTDIR)$(SHARE)/cockpit/picket $(filter-out %/web.js %/elsewhere.js %/worker.js,$(wildcard cmd/picket/web/page/*.js)) cmd/picket/web/page/{style.css,cockpit/*}
	@# Messages refer to pages by their path in the repository, so the manual keeps its directory layout.
	install -d $(DESTDIR)$(SHARE)/doc/picket/examples
	install -m 0644 README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md LICENSE $(DESTDIR)$(SHARE)/doc/picket
	find docs -type f -print0 | xargs -0 -I {} install -D -m 0644 {} $(DESTDIR)$(SHARE)/doc/picket/{}
	install -m 0644 examples/* $(DESTDIR)$(SHARE)/doc/picket/examples
	install -D -m 0644 cmd/picket/control/README.md $(DESTDIR)$(SHARE)/doc/picket/cmd/picket/control/README.md
	install -D -m 0644 -t $(DESTDIR)$(SHARE)/doc/picket/consensus consensus/DESIGN.md
	@[ -n "$(DESTDIR)" ] || for g in picket picket-operators; do getent group $$g >/dev/null || groupadd --system $$g || \
		echo "note: there is no unix group $$g, whose members need not be root: groupadd --system $$g"; done
	@[ -n "$(DESTDIR)" ] || $(PREFIX)/bin/picket reload --units-only

.PHONY: packages
packages: go ## a deb and an rpm in out/packages (elsewhere: OUT=DIR; for another machine: GOARCH=arm64)
	@VERSION='$(VERSION)' packaging/packages.sh

## Test it
.PHONY: test
test: go ## static checks, unit tests and the most valuable integration tests (under 10 minutes on 2 cores)
	@$(WITH) test packaging/test.sh checks unit integration cluster

.PHONY: test-all
test-all: go ## every test: adds the race detector, the slow tests and the virtual machines (hours)
	@OUT=$${OUT:-out/test-all} $(WITH) all packaging/test.sh checks race slow vm

.PHONY: quick
quick: go ## gofmt, and the unit tests that your changes affect; Go reuses the results of the others
	@packaging/verify.sh gofmt
	go test ./...

.PHONY: verify
verify: go ## only the static checks: gofmt, go vet, staticcheck, go.mod, known vulnerabilities, systemd units
	@OUT=$${OUT:-out/verify} packaging/test.sh checks

.PHONY: unit
unit: go ## only the unit tests
	@OUT=$${OUT:-out/unit} packaging/test.sh unit

.PHONY: integration
integration: go ## only the tests of single packages that need namespaces or external programs
	@OUT=$${OUT:-out/integration} $(WITH) test packaging/test.sh integration

.PHONY: cluster stories
cluster: go ## only the tests of whole clusters in namespaces
	@OUT=$${OUT:-out/cluster} $(WITH) test packaging/test.sh cluster
stories: cluster

.PHONY: race
race: go ## only the tests under the race detector
	@OUT=$${OUT:-out/race} $(WITH) test packaging/test.sh race

.PHONY: slow
slow: go ## the unit and integration tests, including the slow ones
	@OUT=$${OUT:-out/slow} $(WITH) all packaging/test.sh slow

.PHONY: vm
vm: go ## only the tests on QEMU machines, which have their own kernels, BMCs and disks
	@OUT=$${OUT:-out/vm} $(WITH) vm packaging/test.sh vm

.PHONY: sim
sim: go ## the simulator with more seeds (SEEDS=2000)
	go test -count=1 -timeout 24h ./consensus/sim -seeds $${SEEDS:-2000}

## Volume
.PHONY: year
year: go namespaces ## a year of ordinary life in an hour, judged from outside (SEED=1, WEEKS=52; side by side: YEARS=1; two machines: PAIR=bmc or machine; without PostgreSQL: POSTGRES=false)
	$(WITH) test go run ./integration/year -pair "$$PAIR" -seed $${SEED:-1} -weeks $${WEEKS:-52} -years $${YEARS:-1} -postgres=$${POSTGRES:-true}

.PHONY: sim-long
sim-long: go ## the simulated cluster for hours (SEEDS=100000)
	go test -count=1 -tags slow -timeout 24h ./consensus/sim -seeds $${SEEDS:-100000}

.PHONY: model
model: go ## every schedule of a small cluster, over the real state machine (DEPTH=8: minutes and gigabytes)
	go test -count=1 -tags slow -timeout 24h -v ./consensus/model -run EverySchedule -depth $${DEPTH:-8}

.PHONY: stories-long
stories-long: go namespaces ## every story in namespaces again and again (COUNT=20)
	PICKET_STORIES_REPEAT=$${COUNT:-20} $(WITH) all go test -count=1 -tags integration,slow -timeout 24h -v ./integration/stories
	$(WITH) all go test -count=$${COUNT:-20} -tags integration,slow -p 1 -timeout 24h ./integration/netlab/... ./cmd/picket-lab

.PHONY: soak
soak: namespaces build ## every scene of the demonstration again and again, judged by the observers (COUNT=50)
	$(WITH) lab go run ./integration/soak -picket bin/picket -count $${COUNT:-50}

.PHONY: stress
stress: namespaces build ## a healthy cluster under busy loops and an fsync storm, with and without realtime (STRESS=10m each, TIMING=default)
	$(WITH) lab go run ./integration/stress -picket bin/picket -for $${STRESS:-10m} -timing $${TIMING:-default}

.PHONY: endurance
endurance: namespaces build ## hours of churn on one cluster: memory, descriptors, goroutines and disk stay flat (FOR=2h; two nodes: PAIR=1)
	$(WITH) test go run ./integration/endurance -picket bin/picket -for $${FOR:-2h} $${PAIR:+-pair -out out/endurance-pair}

.PHONY: vm-figures
vm-figures: go namespaces ## the stories on machines many times, and a table of them (ROUNDS=5, CUTS=20; about 50 minutes)
	@mkdir -p out
	PICKET_VM_FIGURES=$(CURDIR)/out/vmlab.md PICKET_VM_ROUNDS=$${ROUNDS:-5} PICKET_VM_CUTS=$${CUTS:-20} $(WITH) vm go test -count=1 -tags vm -timeout 5h -v -run TestFigures ./integration/vmlab
	@cat out/vmlab.md

.PHONY: fuzz
fuzz: go ## every fuzz target for a while (FUZZTIME=20s), or 10^7 and 10^6 executions each (FUZZ=count)
	@packaging/fuzz.sh

.PHONY: bench
bench: go namespaces ## figures: takeover split into its parts (out/bench), and the packages' benchmarks
	$(WITH) test go test -tags integration,slow -run '^$$' -bench . -benchtime 1x -timeout 120m ./integration/bench
	$(WITH) test go test -tags integration,slow -run '^$$' -bench . -benchtime $${BENCHTIME:-1s} -p 1 -timeout 60m $$(go list -tags integration,slow ./... | grep -v /integration/bench)

.PHONY: golden
golden: go ## regenerate the golden files and the generated reference pages, and list what changed
	go test -count=1 ./cmd/picket/config ./cmd/picket/convert/heartbeat ./cmd/picket/convert/keepalived ./cmd/picket/convert/pacemaker ./cmd/picket/cli ./consensus/reason -update
	@for p in $$(grep -rl --include='*_test.go' cockroachdb/datadriven . | xargs -n 1 dirname | sort -u); do go test -count=1 -skip 'Seeds|Mutant' $$p -rewrite || exit 1; done
	git diff --stat -- '*testdata*' docs

.PHONY: release
release: go ## a release of a clean main: checks, packages, tag; with URL=https://... a page and signed repositories
	@env -u VERSION -u MAKEFLAGS -u MAKELEVEL packaging/release.sh

.PHONY: publish
publish: ## send out what make release made: push main and its tags, copy the site (TO=HOST:DIR)
	@packaging/publish.sh

.PHONY: clean
clean: ## remove what was built and what tests left in out/
	rm -rf bin out

# What a target needs, in one sentence when it is missing.
.PHONY: linux go namespaces
linux:
	@packaging/host.sh linux
go: linux
	@packaging/host.sh go
namespaces: linux
	@$(WITH) lab packaging/host.sh namespaces
