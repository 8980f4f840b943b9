# Targets carry their help after "##"; `make help` prints them.
SHELL   := /bin/bash
GO      ?= go
PREFIX  ?= /usr/local
VERSION ?= $(shell scripts/version.sh)
LDFLAGS := -s -w -X github.com/mqadmin/mqadmin/internal/base/version.Version=$(VERSION)
# The compiler takes less time if it collects less garbage. The limit keeps it within the memory of a small machine.
COMPILE := GOGC=400 GOMEMLIMIT=1GiB
BUILD   := $(COMPILE) $(GO) build -ldflags '$(LDFLAGS)'
# Tools with large dependencies are modules of their own, which "go install" and "go get" do not see.
MODULES := . scripts/bench scripts/browser scripts/image scripts/shape
TEST_AREA = GO="$(GO)" scripts/test.sh $@ $(MODULES)
LINT    := $$($(GO) tool -n -modfile=scripts/tools/lint.mod golangci-lint)
# These are the settings of the released programs. The tests, the linter and the generators use them too, and so share compiled packages.
export CGO_ENABLED := 0
# The linker would remove the debugging information, so the compiler need not write it.
export GOFLAGS += -trimpath -tags=grpcnotrace -gcflags=all=-dwarf=false
# The tests start Apache Kafka from this folder.
export KAFKA_JARS ?= $(CURDIR)/bin/kafka
# The time budget of make chaos and make soak.
MINUTES ?= 20

.DEFAULT_GOAL := help
.PHONY: help build demo test faults core simulations clusters commands console plugins sinks kafka interop deploy tools test-slow
.PHONY: bench-count bench-growth python
.PHONY: race lint fmt proto generated released pictures man cross cross-tests fuzz nightly bench latency microbench chaos soak replay shrink sabotage check clean packages image release install

help: ## List the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## /{printf "  %-12s %s\n", $$1, $$2}' Makefile

build: ## Build bin/broker and bin/mqadmin
	$(BUILD) -o bin/ ./cmd/broker ./cmd/mqadmin

bin/ferretdb: scripts/ferretdb/build.sh scripts/ferretdb/go.mod # replaces MongoDB in tests
	mkdir -p bin && GO="$(GO)" scripts/ferretdb/build.sh $(CURDIR)/bin/ferretdb

# On a terminal the demo is a job of its own (set -m), so that Ctrl-C, which ends it, does not end make as well.
demo: build ## Start a three-node cluster, check that no message is lost, and keep it running until Ctrl-C
	@if [ -t 0 ] && [ -t 1 ]; then set -m; fi; $(GO) run ./scripts/demo -bin bin; exit $$?

test: ## Run the unit tests, the command scripts and one real pair; TEST_FLAGS=-count=1 passes flags to go test
	GO="$(GO)" scripts/test.sh short .

faults: ## Open the released data, run one test with real processes for each kind of fault, and simulate a few random clusters
	$(TEST_AREA)

# scripts/areas.txt assigns each slow test to one of these targets, and docs/contributing.md says which change needs which.
core: ## Run the slow tests of sessions, queues, storage, metadata and the broker
	$(TEST_AREA)

simulations: ## Run the simulated clusters
	$(TEST_AREA)

clusters: ## Run the tests of real clusters, with their faults
	$(TEST_AREA)

commands: ## Run the slow tests of mqadmin, the admin API and the advice of doctor
	$(TEST_AREA)

console: ## Test the console in Chromium
	$(TEST_AREA)

plugins: ## Test logins, Lua and bridges against real servers
	$(TEST_AREA)

sinks: ## Test the sinks against their targets
	$(TEST_AREA)

sinks test-slow chaos: kafka
kafka: # Maven keeps the jars, so only the first call needs the network
	@! command -v mvn >/dev/null || mvn --quiet --file internal/test/kafkatest/testdata/apache.xml dependency:copy-dependencies -DoutputDirectory='$(KAFKA_JARS)'

interop: ## Test conformance, client libraries, workers, migration and the Go packages
	$(TEST_AREA)

deploy: ## Test the image, the packages, the chart, the playbook and the README
	$(TEST_AREA)

tools: ## Test the benchmarks and the other tools for contributors
	$(TEST_AREA)

test-slow: ## Run the tests of all these areas together, which is quicker than one after the other
	GO="$(GO)" scripts/test.sh slow $(MODULES)

race: ## Run the tests with the race detector; RACE=./internal/engine/queue selects packages
	CGO_ENABLED=1 $(COMPILE) $(GO) test -exec 'env -u GOGC -u GOMEMLIMIT' -race -tags pebblegozstd -vet=off -ldflags=-w $(RACE_FLAGS) $(or $(RACE),./...)

lint: ## Run the linters, including go vet and the check for plain conditions
	$(GO) run ./scripts/plain internal/engine internal/cluster
	lint=$(LINT) && for m in $(MODULES); do (cd $$m && "$$lint" run) || exit 1; done

fmt: ## Format the source code
	lint=$(LINT) && for m in $(MODULES); do (cd $$m && "$$lint" fmt) || exit 1; done

python: build ## Check the Python package with ruff and mypy, and run its tests; PYTEST_FLAGS passes flags to pytest
	$(BUILD) -o bin/ ./internal/test/scenario
	scripts/python-check.sh $(PYTEST_FLAGS)

proto: ## Generate the Go and Python code, the API reference and the OpenAPI document; check that the API stays compatible
	scripts/proto.sh

generated: proto ## Fail if the committed generated code is out of date
	@git diff --exit-code -- api docs/reference/api.md internal/admin/rest/openapi.json internal/cluster/meta/metapb internal/cluster/clusterpb || { echo 'generated code is stale: commit what "make proto" wrote' >&2; exit 1; }

released: ## Record the current API, commands, settings and results of calls as the baseline for compatibility checks; run it for each release
	$(GO) tool -modfile=scripts/tools/buf.mod buf build proto --exclude-source-info -o proto/released.binpb
	RECORD_RELEASED=1 $(GO) test ./internal/test/clustertest -count=1 -run '^TestReleasedCalls$$'
	RECORD_RELEASED=1 $(GO) test ./internal/test/manual -count=1 -run '^TestReleasedNames$$'

pictures: ## Take the screenshots of the README and the manual; needs Chromium and six minutes
	UPDATE_GOLDEN=1 $(GO) test -count=1 ./internal/admin/console -run PicturesOfDocs
	$(GO) test -count=1 ./internal/test/clustertest -run PictureOfWorkQueue -picture

man: ## Write man pages to dist/man and shell completions to dist/completion
	$(GO) run ./scripts/man -completion dist/completion dist/man

packages: ## Build .deb and .rpm for amd64 and arm64 into dist/packages
	scripts/packages/build.sh dist/packages

image: ## Build a container image for amd64 and arm64, dist/mqadmin.oci.tar
	version=$$(scripts/version.sh) && scripts/programs.sh dist/programs "$$version" && \
		$(GO) -C scripts/image run . -programs $(CURDIR)/dist/programs -version "$$version" -o $(CURDIR)/dist/mqadmin.oci.tar

release: ## Build archives, packages, the image, the Helm chart, the Python wheel, bills of materials and checksums in dist/release
	scripts/release.sh dist/release

install: build man ## Install the programs, man pages and completions under DESTDIR and PREFIX (/usr/local)
	install -d '$(DESTDIR)$(PREFIX)/bin' '$(DESTDIR)$(PREFIX)/share/man/man1'
	install bin/broker bin/mqadmin '$(DESTDIR)$(PREFIX)/bin/'
	install -m 644 dist/man/*.1 '$(DESTDIR)$(PREFIX)/share/man/man1/'
	install -D -m 644 -t '$(DESTDIR)$(PREFIX)/share/bash-completion/completions' dist/completion/bash/*
	install -D -m 644 -t '$(DESTDIR)$(PREFIX)/share/zsh/site-functions' dist/completion/zsh/*
	install -D -m 644 -t '$(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d' dist/completion/fish/*

cross: ## Compile for the other supported systems; CROSS=windows/amd64 selects one
	@for t in $(or $(CROSS),linux/arm64 darwin/arm64 windows/amd64); do \
		echo "build $$t"; \
		GOOS=$${t%/*} GOARCH=$${t#*/} $(GO) build $(CROSS_FLAGS) -o /dev/null ./cmd/broker && \
		GOOS=$${t%/*} GOARCH=$${t#*/} $(GO) build $(CROSS_FLAGS) -o /dev/null ./cmd/mqadmin || exit 1; \
	done

cross-tests: ## Check that the tests compile for macOS and Windows; CROSS selects the systems
	@for t in $(or $(CROSS),darwin/arm64 windows/amd64); do \
		echo "check $$t"; \
		$(GO) run -exec "env GOOS=$${t%/*} GOARCH=$${t#*/}" ./scripts/typecheck $(MODULES) || exit 1; \
	done

fuzz: ## Run every fuzz target for FUZZTIME (5s), two at a time
	scripts/fuzz.sh $(or $(FUZZTIME),5s)

nightly: ## Run every fuzz target for a minute
	scripts/fuzz.sh 60s

# "go -C scripts/bench run" would resolve the relative paths in BENCH in that folder. The go command decides what is out of date.
.PHONY: bin/bench
bin/bench:
	$(GO) -C scripts/bench build -ldflags=-w -o $(CURDIR)/bin/bench .

bench: bin/bench ## Measure the broker beside other brokers, then run make latency; BENCH=-quick for a short run
	$(if $(BENCH),,$(GO) -C scripts/bench test -count=1 -v . -run '^TestSystem' -other-brokers)
	bin/bench $(BENCH)
	$(if $(BENCH),,$(MAKE) latency)
	$(if $(BENCH),,$(GO) test -count=1 -v -timeout 30m ./internal/test/scale -size 3000 -cpu-time)

bench-count: bin/bench ## Count the instructions of messages and connects under valgrind, and fail above scripts/bench/ceilings.txt
	bin/bench -count $(BENCH)

bench-growth: build ## Run each listing and bulk command at two sizes; ROWS=groups selects rows, SCALE=4 enlarges both sizes
	$(GO) run ./scripts/growth -bin bin -rows '$(value ROWS)' -scale $(or $(SCALE),1)

latency: ## Print the latency of commands, and of clients during bulk jobs, floods, new copies and backups
	$(GO) test -count=1 -v -parallel 1 ./internal/test/clustertest -run 'Speed|TestJoin$$|KillOneOfThree|StartTwice|DeleteManySessions' -jobs-at-scale
	$(GO) test -count=1 -v ./internal/test/hostile -run 'Process|HandshakeStorm' -soak
	$(GO) test -count=1 -v -timeout 60m ./internal/test/chaos -run CopyAndBackupLatency -backup-mib 5120

microbench: ## Run the benchmarks of every package
	$(GO) test -run '^$$' -bench . -benchmem ./internal/...

chaos: ## Restart and kill nodes, cut links and fail disks under load for MINUTES (20), and update docs/internals/fault-tests.md (RESTARTS, KILLS, RUNS, LAB_RUNS, SEEDS)
	$(GO) test -count=1 -v -parallel 1 -timeout $$(($(MINUTES) + 30))m ./internal/test/chaos -budget $(MINUTES)m -restarts $(or $(RESTARTS),20) \
		-kills $(or $(KILLS),50) -runs $(or $(RUNS),20) -subscribes $(or $(SUBSCRIBES),$$(($(MINUTES) * 100))) \
		-steady 15s -backlog 5000000 -cut 1m -lab-runs $(or $(LAB_RUNS),3) -old-bin '$(OLD_BIN)' -refused-bin '$(REFUSED_BIN)' -write
	$(GO) test -count=1 -v -timeout 30m ./internal/test/chaos -run 'SinksThroughFaults|SinksToRealServers' -full-sinks
	$(GO) test -count=1 -v -timeout 30m ./internal/test/chaos -run KafkaThroughFaults -full-kafka
	$(GO) test -count=1 -v -timeout 30m ./internal/test/chaos -run Witness -lab-runs 1 -witness .
	$(GO) test -count=1 -v -timeout 30m -parallel 4 ./internal/test/chaos -run PowerCuts -power-cuts
	$(GO) test -count=1 -v -timeout 30m ./internal/test/chaos -run LastValues -lab-runs 1 -last-values .
	$(GO) test -count=1 -v -timeout 30m ./internal/test/chaos -run PlannedActions -planned .
	$(GO) test -count=1 -v -timeout 60m ./internal/test/workers -all
	$(GO) test -count=1 -timeout 30m -run BackupWhileSessionsMove ./internal/test/simulation -backup-seeds $(or $(RUNS),$$(($(MINUTES) / 5 + 1)))
	$(GO) test -count=1 -timeout 30m -run Crash ./internal/engine/session ./internal/storage/msgstore -seeds $(or $(SEEDS),$$(($(MINUTES) * 30)))

soak: ## Test large queues and packets, packages, and random clusters for MINUTES (20) (STEPS, FIRST_SEED, MESSAGES)
	GO="$(GO)" scripts/soak.sh $(MINUTES) $(STEPS)

replay: ## Run one simulation again with the same history: SEED=N [SCHEDULE=N] [WORKLOAD=pair], or TEST=NAME
	@GO="$(GO)" scripts/replay.sh replay

shrink: ## Find the smallest plan with which a seed still fails; takes the variables of make replay
	@GO="$(GO)" scripts/replay.sh shrink

sabotage: ## Check that the simulation catches the patches that break the broker on purpose (PATCHES)
	GO="$(GO)" scripts/sabotage.sh $(PATCHES)

check: test test-slow python race lint generated cross cross-tests fuzz ## Run the tests, the race detector, the linters, the cross builds and a short fuzz run

clean: ## Remove the build output and ./data
	rm -rf bin dist data
