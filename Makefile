# Targets carry their help after "##"; `make help` prints them.
SHELL   := /bin/bash
GO      ?= go
PREFIX  ?= /usr/local
VERSION ?= $(shell scripts/version.sh)
LDFLAGS := -s -w -X github.com/mqadmin/mqadmin/internal/base/version.Version=$(VERSION)
BUILD   := CGO_ENABLED=0 $(GO) build -trimpath -tags grpcnotrace -ldflags '$(LDFLAGS)'
# Tools with large dependencies are modules of their own, which "go install" and "go get" do not see.
MODULES := . scripts/browser scripts/image scripts/shape
LINT    := $$($(GO) tool -n -modfile=scripts/tools/lint.mod golangci-lint)

.DEFAULT_GOAL := help
.PHONY: help build demo test race lint fmt proto generated released man cross fuzz nightly bench microbench chaos soak check clean packages image release install

help: ## List the targets
	@awk -F ':.*## ' '/^[a-z]+:.*## /{printf "  %-10s %s\n", $$1, $$2}' Makefile

build: ## Build bin/broker and bin/mqadmin, version stamped
	$(BUILD) -o bin/ ./cmd/broker ./cmd/mqadmin

bin/ferretdb: scripts/ferretdb/build.sh scripts/ferretdb/go.mod # stands for MongoDB in tests
	mkdir -p bin && GO="$(GO)" scripts/ferretdb/build.sh $(CURDIR)/bin/ferretdb

# On a terminal the demo is a job of its own (set -m), so that Ctrl-C, which ends it, does not end make as well.
demo: build ## Start a three-node cluster, prove that nothing is lost, leave it running until Ctrl-C
	@if [ -t 0 ] && [ -t 1 ]; then set -m; fi; $(GO) run ./scripts/demo -bin bin; exit $$?

test: ## Run every test, on the code that is shipped: without C
	status=0; for m in $(MODULES); do CGO_ENABLED=0 $(GO) -C $$m test ./... || status=1; done; exit $$status

race: ## Run every test under the race detector; RACE=./internal/engine/queue/... for some
	$(GO) test -race -tags pebblegozstd -vet=off $(or $(RACE),./...)

lint: ## Check style and likely bugs, those of go vet included
	lint=$(LINT) && for m in $(MODULES); do (cd $$m && "$$lint" run) || exit 1; done

fmt: ## Rewrite the sources in the house's format
	lint=$(LINT) && for m in $(MODULES); do (cd $$m && "$$lint" fmt) || exit 1; done

proto: ## Generate Go code, docs/reference/api.md and the OpenAPI document from the .proto files; check that the API only grows
	scripts/proto.sh

generated: proto ## Fail when committed generated code is not current
	@git diff --exit-code -- api docs/reference/api.md internal/admin/rest/openapi.json internal/cluster/meta/metapb internal/cluster/clusterpb || { echo 'generated code is stale: commit what "make proto" wrote' >&2; exit 1; }

released: ## Make the API of now the one that later ones are compared with (for a release)
	$(GO) tool -modfile=scripts/tools/buf.mod buf build proto --exclude-source-info -o proto/released.binpb

man: ## Write the man pages into dist/man, and completions into dist/completion
	$(GO) run ./scripts/man -completion dist/completion dist/man

packages: ## Build .deb and .rpm for amd64 and arm64 into dist/packages
	scripts/packages/build.sh dist/packages

image: ## Write a container image for amd64 and arm64 as an OCI archive, dist/mqadmin.oci.tar
	version=$$(scripts/version.sh) && scripts/programs.sh dist/programs "$$version" && \
		$(GO) -C scripts/image run . -programs $(CURDIR)/dist/programs -version "$$version" -o $(CURDIR)/dist/mqadmin.oci.tar

release: ## Build all that a release has into dist/release: archives, packages, the image, bills of materials, checksums
	scripts/release.sh dist/release

install: build man ## Install programs, man pages and completions below PREFIX (/usr/local); DESTDIR is put before it
	install -d '$(DESTDIR)$(PREFIX)/bin' '$(DESTDIR)$(PREFIX)/share/man/man1'
	install bin/broker bin/mqadmin '$(DESTDIR)$(PREFIX)/bin/'
	install -m 644 dist/man/*.1 '$(DESTDIR)$(PREFIX)/share/man/man1/'
	install -D -m 644 -t '$(DESTDIR)$(PREFIX)/share/bash-completion/completions' dist/completion/bash/*
	install -D -m 644 -t '$(DESTDIR)$(PREFIX)/share/zsh/site-functions' dist/completion/zsh/*
	install -D -m 644 -t '$(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d' dist/completion/fish/*

cross: ## Compile for the other systems that we support; CROSS=windows/amd64 for one
	@for t in $(or $(CROSS),linux/arm64 darwin/arm64 windows/amd64); do \
		echo "build $$t"; \
		GOOS=$${t%/*} GOARCH=$${t#*/} CGO_ENABLED=0 $(GO) build -o /dev/null ./cmd/broker && \
		GOOS=$${t%/*} GOARCH=$${t#*/} CGO_ENABLED=0 $(GO) build -o /dev/null ./cmd/mqadmin || exit 1; \
	done

fuzz: ## Run every fuzz target for FUZZTIME (5s), two at a time
	scripts/fuzz.sh $(or $(FUZZTIME),5s)

nightly: ## Run every fuzz target for a minute
	scripts/fuzz.sh 60s

bench: ## Measure the broker beside mosquitto, mochi and nats-server (docs/reference/performance.md); BENCH=-quick for a short one
	$(GO) run ./scripts/bench $(BENCH)

microbench: ## Run the benchmarks of every package
	$(GO) test -run '^$$' -bench . -benchmem ./internal/...

chaos: ## Kill the broker 50 times (KILLS), a cluster's nodes 20 times for each fault (RUNS), cut links and upgrade a cluster in network namespaces 3 times (LAB_RUNS), cut the disk 3000 times (SEEDS); write docs/reliability.md
	$(GO) test -count=1 -v -timeout 90m ./internal/test/chaos -kills $(or $(KILLS),50) -runs $(or $(RUNS),20) -subscribes $(or $(SUBSCRIBES),10000) \
		-lab-runs $(or $(LAB_RUNS),3) -old-bin '$(OLD_BIN)' -write $(VERSION)
	$(GO) test -count=1 -timeout 30m -run Crash ./internal/engine/session -seeds $(or $(SEEDS),3000)
	$(GO) test -count=1 -timeout 30m -run Crash ./internal/storage/msgstore -seeds $(or $(SEEDS),3000)

soak: ## Long queues at full length: a million messages (MESSAGES) offline, and in one burst; attacks on a broker process; the Raft log torn at every page and on full disks; 5,000 clusters (SEEDS) under faults; the largest packets of the protocol; 20,000 messages each way over a bridge whose ends are killed; 1,000 random runs of a bridge; the memory of single viewer requests; the packages installed and removed; three containers started at once 50 times
	$(GO) test -count=1 -v -timeout 60m -run 'Long|Burst' ./internal/engine/queue -messages $(or $(MESSAGES),1000000)
	$(GO) test -count=1 -v -timeout 30m ./internal/test/hostile -soak
	$(GO) test -count=1 -timeout 30m ./internal/storage/raftlog -torn-every 1 -rapid.checks 2000
	$(GO) test -count=1 -v -timeout 180m -run 'RandomWorkload|Linearizable' ./internal/test/simulation -seeds $(or $(SEEDS),5000) -linear-seeds $(or $(SEEDS),1000)
	$(GO) test -count=1 -v -timeout 60m -run LargestPackets ./internal/test/clustertest -largest 268435455
	$(GO) test -count=1 -v -timeout 60m -run 'TestBridge(Bursts)?$$' ./internal/test/clustertest -bridged 20000
	$(GO) test -count=1 -timeout 60m ./internal/test/bridgesim -seeds $(or $(SEEDS),1000)
	$(GO) test -count=1 -v -timeout 30m -run ViewerCost ./internal/test/clustertest -viewer-cost
	$(GO) test -count=1 -v -timeout 30m ./scripts/packages -life
	$(GO) -C scripts/image test -count=1 -timeout 30m -run ClusterOfContainers . -starts 50

check: test race lint generated cross fuzz ## What CI runs, the race detector, and the fuzz targets for 5 s each

clean: ## Remove what was built and the demo's data
	rm -rf bin dist data
