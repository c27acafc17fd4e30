# Run `make` to list the targets.
# Requires Go. `make test-race` also requires a C compiler for the race detector.

FUZZTIME ?= 30s
export FUZZTIME
ifdef KEEP
export KEEP
endif
ifdef KILLS
export KILLS
endif

GOLANGCI_LINT_VERSION := v2.16.0

# The concurrent code of the library and the services, except the console's wiring. The gate runs its tests with the race detector, and make check-all runs the others.
CONCURRENT := . ./client ./outbox ./internal/core/... ./internal/azure/... ./internal/fleet/... ./internal/call/httpcall ./internal/call/yamlhandler ./internal/orchestrator/... \
	./internal/ui/api ./internal/ui/auth ./internal/ui/dashboard ./internal/tasks/queues ./internal/tasks/overview ./internal/decode/decoder ./internal/wiring \
	$(addprefix ./internal/wiring/,constraints embedded/... orchestratorsvc process projectorsvc telemetry workersvc)
# These packages start no goroutines of their own, so the race detector would only slow them down.
SEQUENTIAL := ./docs ./examples/checkout ./examples/signup ./internal ./internal/wiring/constraints ./test/model ./test/mutation

# The tests, the compiler and the linter allocate much and retain little, so rarer collections save CPU time.
LESS_GC := GOGC=400
# With PWD set, Go would not reuse a test's result in another checkout.
GO_TEST := env -u PWD $(LESS_GC) go test -vet=off
LINT := $(LESS_GC) GOMEMLIMIT=4GiB '$(CURDIR)/bin/golangci-lint-$(GOLANGCI_LINT_VERSION)' run
SKIP_LONG := -skip="$$(.ci/long skip)"

# Go turns cgo off by itself only if CC is not set.
GO_CC := $(firstword $(shell go env CC 2>/dev/null))
HAVE_CC := $(shell command -v '$(GO_CC)')
ifeq ($(HAVE_CC),)
export CGO_ENABLED := 0
endif

# Binaries name their commit if git can read the checkout, even where GOFLAGS turns that off.
STAMP = $(shell [ -e .git ] && git rev-parse HEAD >/dev/null 2>&1 && echo -buildvcs=auto)

.DEFAULT_GOAL := help
.DELETE_ON_ERROR:

##@ Every day

run: ## run the whole system on loopback until Ctrl-C; data is in .local/data
	@go build $(STAMP) -o bin/ ./cmd/local ./emulator ./cmd/orchestrator ./cmd/worker ./cmd/projector ./cmd/taskctl
	@bin/local up

demo: build ## kill a worker after its call and show the recovery (KEEP=1 leaves the system running)
	@bin/local demo

test: ## run the tests, except the long ones of test/long.txt
	$(GO_TEST) -p=4 -timeout=15m $(SKIP_LONG) ./...
	$(GO_TEST) -tags=oneeffect_noexporters -run=TestNoExporters ./internal/wiring/telemetry
	@$(MAKE) --no-print-directory test-sql PART=quick

lint: bin/golangci-lint-$(GOLANGCI_LINT_VERSION) ## run golangci-lint, which includes go vet, in every module
	$(LINT) ./...
	cd infra/check && $(LINT) ./...
	cd test/e2e && $(LINT) ./...
	cd examples/stripe && $(LINT) ./...
	cd test/sql && $(LINT) ./...
	cd examples/clinic && $(LINT) ./...

check: ## run the gate that every commit must pass (STEPS="test lint" selects steps; SINCE=main is the base of the change)
	@.ci/check

install: ## install oneeffect, taskctl and the three services into Go's binary directory
	go install $(STAMP) -ldflags "-X 'main.installedFrom=$(CURDIR)'" ./cmd/oneeffect ./cmd/taskctl ./cmd/worker ./cmd/orchestrator ./cmd/projector

##@ More

check-all: ## run the gate and the slower checks, as before a release
	@.ci/check all

test-long: ## run the long tests of test/long.txt (KIND=model, advice, search, process or benchmark)
	@$(LESS_GC) .ci/long run $(or $(KIND),model advice search process benchmark)

test-race: ## run the tests of concurrent code with the race detector (a C compiler; PART=concurrent or rest)
	@[ -n "$(HAVE_CC)" ] || { \
		echo "make test-race: the race detector needs a C compiler and '$(GO_CC)' is not installed (Debian: apt-get install gcc libc6-dev)" >&2; exit 1; }
	@# By default the race detector sleeps for a second whenever a process exits.
	@CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(GO_TEST) -race -p=3 -timeout=25m $(SKIP_LONG) \
		$$(go list $(if $(filter concurrent,$(PART)),$(CONCURRENT),./...) | grep -vxF "$$(go list $(SEQUENTIAL) $(if $(filter rest,$(PART)),$(CONCURRENT)))")

# These modules' long tests, which make test leaves to make check-all.
SQL_LONG := '^(TestCrashes_.*|TestKit_CrashTestFollowsAStepsStart)$$'
SQL_TEST = $(GO_TEST) -timeout=15m $(if $(filter quick,$(PART)),-skip=$(SQL_LONG)) $(if $(filter long,$(PART)),-run=$(SQL_LONG))

# The cache of test results cannot see that a database has changed.
test-sql: ## test package sqltx and examples/clinic on SQLite, and on PostgreSQL if TEST_DATABASE_URL is set, as by .ci/postgres (PART=quick or long)
	cd test/sql && $(SQL_TEST) -count=1 ./...
	cd examples/clinic && TEST_DATABASE_URL= $(SQL_TEST) ./...
	cd examples/clinic && if [ -n "$$TEST_DATABASE_URL" ]; then $(SQL_TEST) -count=1 ./...; fi

transfers: ## move money in PostgreSQL through kills, pauses, cut connections, database restarts and switchovers, also behind PgBouncer (SEED=1)
	cd test/sql && $(GO_TEST) -count=1 -timeout=20m -run='^TestTransfers_' -transfers -transfers-seed=$(or $(SEED),1)

test-short: ## run the quick tests
	$(GO_TEST) -short -timeout=5m $(SKIP_LONG) ./...

# The upgrade changes only a temporary copy of go.mod and go.sum.
test-latest: ## run the tests with the newest dependencies, as after go get -u (PKG=./...)
	@copy=$$(mktemp -d) && trap 'rm -rf "$$copy"' EXIT && trap 'exit 130' INT TERM && cp go.mod go.sum "$$copy" && \
		go get -modfile="$$copy/go.mod" -u -t ./... && \
		$(GO_TEST) -modfile="$$copy/go.mod" -p=4 -timeout=15m $(SKIP_LONG) $(or $(PKG),./...)

# $(value RUN) keeps make from expanding the $ of a regular expression.
flakes: ## repeat every test under CPU load, for hours (PKG=./... RUN=regexp COUNT=100 MINUTES=60)
	@go build -o bin/ ./test/flakes
	@$(LESS_GC) bin/flakes -pkg='$(or $(PKG),./...)' -run='$(or $(value RUN),.)' -count=$(or $(COUNT),0) -for=$(or $(MINUTES),0)m

compat: build ## test the data of every release, and the rolling upgrade, interfaces and examples of the last (RELEASES=last or older; SHORT=1: no long tests)
	@go test -c -o bin/compat.test ./test/compat && cd test/compat && ../../bin/compat.test -compat -releases=$(or $(RELEASES),all) $(if $(SHORT),-test.short) -test.parallel=6 -test.timeout=15m

# The binary runs directly, so that make waits for its clean-up after Ctrl-C.
test-live: ## run the scenario table on a real namespace and account (ONLY=regexp LIMIT=90s LANES=8; see docs/internals/verification.md)
	@go test -vet=off -c -o bin/paths.test ./test/paths
	@bin/paths.test -test.run='^TestLive$$' -live -only="$$ONLY" $(if $(LIMIT),-limit=$(LIMIT)) $(if $(LANES),-lanes=$(LANES))

conformance: ## run the Azure SDKs' own tests against the emulators (Linux, unshare, ip, node, npm)
	@go run ./emulator/conformance

crash: build ## kill, pause and disconnect real processes at every crash point (KILLS=100)
	@.ci/crash

standalone-check: build ## from an external module, consume an existing queue in five formats while workers are killed (node, npm)
	@bin/local standalone

recipes: build ## run each recipe in examples/recipes against a stand-in, with a lost response, a killed worker and a gateway's errors
	@bin/local recipes

sim: ## check the invariants in random fault histories, in virtual time (SEEDS=1000 from seed FIRST=1)
	@go test -c -o bin/sim.test ./test/sim
	@cd test/sim && ../../bin/sim.test -simulate -first=$(or $(FIRST),1) -seeds=$(or $(SEEDS),1000)
evidence: build ## run the receipt probes and write a verifiable report to evidence/
	@bin/local evidence
bench: build ## run the benchmarks and print their ratios
	@go run ./emulator/bench -emulator bin/emulator
	@go test -count=1 -v ./test/bench/bill -measure
	@go test -count=1 -v -timeout=40m ./test/bench/aging -measure -tenfold
	@.ci/postgres go -C test/sql test -count=1 -v -timeout=20m -run TestRelay_Benchmark -bench Step . -measure
	@bin/bench
	@go test -count=1 -v -run 'TestChildren_(Three|AThousand|ADay)' ./test/library
	@$(MAKE) --no-print-directory bench-ingestion
	@$(MAKE) --no-print-directory bench-replica
bench-replica: ## measure the worker's binary, and run it under the CPU and memory limits of a new project
	@go -C infra/check test -vet=off -count=1 -v -timeout=20m -run TestSmallestReplica . -replica
bench-ingestion: ## count the telemetry that Azure Monitor would bill, per task and per idle hour
	@go -C infra/check test -vet=off -count=1 -v -timeout=15m -run 'TestContract/ingestion' . -idle 1m
bench-guard: build ## fail if speed ratios or operation counts have regressed
	@go test -count=1 -v ./test/bench/bill -measure
	@go test -count=1 -v ./test/bench/aging -measure
	@bin/bench -run library,telemetry,cost,outbox-cost -repeat 6 -tasks 400 -guard test/bench/recorded.json
soak: build ## run constant load with faults, then count the effects (MINUTES=1; OVERLOAD=2: twice the capacity)
	@bin/local soak -for=$(or $(MINUTES),1)m -overload=$(or $(OVERLOAD),0)

variants: ## run the mutation tests (SINCE=main: changed packages and a sample of the rest)
	@cd test/mutation && $(LESS_GC) go test -variants -since=$(SINCE) -parallel=2 -timeout=40m
	@$(LESS_GC) go test -count=1 ./test/model -run=TestProtocol_MutantsAreCaught -args -deep

sim-variants: ## check that the simulation catches mutants (ONLY=C9 or SAMPLE=3; REWRITE=1 records the result)
	@cd test/mutation && go test -count=1 -run='TestSimulation_CatchesMutants$(if $(ONLY),/all/$(ONLY))' -simulated -sample=$(or $(SAMPLE),0) $(if $(REWRITE),-rewrite) -parallel=2 -timeout=3h

model: ## model-check the claim protocol (FAULTS=2 DELIVERIES=3)
	@go test -count=1 -timeout=60m ./test/model -args -deep -faults=$(or $(FAULTS),2) -deliveries=$(or $(DELIVERIES),3)

fuzz: ## run every fuzz target (FUZZTIME=30s)
	@.ci/fuzz

otel-check: build bin/collector ## check telemetry through a real collector and Azure Monitor's exporter
	@go -C infra/check build -o ../../bin/ ./otel/otelcheck && bin/otelcheck
	@go -C infra/check test -vet=off -count=1 -timeout=15m -run 'TestContract/(workflow|ingestion)' .

bin/collector: infra/collector/build/main.go infra/collector/build/go.mod infra/collector/build/go.sum
	cd infra/collector/build && $(LESS_GC) go build -trimpath -ldflags='-s -w' -o ../../../bin/collector .

drill: build ## scale workers out in an outage and count dead letters; scale out and in under load and time takeovers
	@bin/local drill

k8s-dryrun: ## submit the manifests and the chart to a real Kubernetes API server (kube-apiserver, etcd and helm, or micromamba)
	@go -C infra/check run . -dryrun

k8s-check: ## upgrade, break, drain and delete pods on a real single-node cluster (Linux, micromamba, root or SUDO=sudo; CHART=directory)
	@go -C infra/check build -o ../../bin/infra-check .
	@$(if $(SUDO),$(SUDO) -H env PATH="$$PATH") bin/infra-check -root . -cluster -chart '$(CHART)'

infra-check: bin/collector ## check the deployment files, and run the programs as they say (bicep and helm, or micromamba; jq, node, npm)
	@cd infra/check && unformatted=$$(gofmt -l .) && [ -z "$$unformatted" ] || { echo "not formatted: $$unformatted" >&2; exit 1; }
	@cd infra/check && go mod tidy -diff && go test -vet=off ./arm ./otel
	@cd infra/check && go test -c -vet=off -o ../../bin/infra.test && ../../bin/infra.test -report -test.timeout=15m

browser: build ## test the dashboard and the hosted console in Chromium (nginx, node)
	@cd test/e2e && unformatted=$$(gofmt -l .) && [ -z "$$unformatted" ] || { echo "not formatted: $$unformatted" >&2; exit 1; }
	@cd test/e2e && go mod tidy -diff && go test -count=1 -timeout=10m -json . | go run ./told

stripe: ## test the stripe-go example, which is a module of its own
	@cd examples/stripe && unformatted=$$(gofmt -l .) && [ -z "$$unformatted" ] || { echo "not formatted: $$unformatted" >&2; exit 1; }
	@cd examples/stripe && go mod tidy -diff && go test -vet=off -timeout=5m ./...

dist: ## build release archives for Linux, macOS and Windows into dist/ (VERSION=v1.2.3 PLATFORMS=linux/amd64)
	@.ci/dist

rename: ## change the module path of this copy, to publish it (MODULE=HOST/PATH)
	@.ci/rename

install-check: ## complete a task outside the checkout: from an archive, a git URL and a renamed copy (git, curl)
	@.ci/install-check

build: ## build every binary into bin/
	@go build $(STAMP) -o bin/ ./cmd/... ./emulator ./test/bench/...

fmt: ## format every Go file
	gofmt -w $$(go list -f '{{.Dir}}' ./...)

# For .ci/check: compiles what test-sql, lint, infra-check, demo, browser and stripe need, and runs none of it.
tools: build bin/golangci-lint-$(GOLANGCI_LINT_VERSION) bin/collector
	for module in infra/check test/e2e examples/stripe examples/clinic test/sql; do $(LESS_GC) go -C $$module list -export -test ./... >/dev/null; done

# The file name includes the version, so each version is installed once.
bin/golangci-lint-$(GOLANGCI_LINT_VERSION):
	$(LESS_GC) GOBIN=$(CURDIR)/bin go install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(GOLANGCI_LINT_VERSION)
	@mv bin/golangci-lint $@

help:
	@awk -F ':.*## ' '/^##@ / { printf "%s%s\n", groups++ ? "\n" : "", substr($$0, 5) } /^[a-z0-9-]+:.*## / { printf "make %-17s %s\n", $$1, $$2 }' $(firstword $(MAKEFILE_LIST))

.PHONY: run recipes demo test test-long test-race test-sql transfers test-short test-latest test-live flakes compat check check-all conformance crash standalone-check sim evidence bench bench-ingestion bench-replica bench-guard soak drill variants sim-variants model fuzz infra-check otel-check k8s-dryrun k8s-check browser stripe install dist rename install-check build fmt lint tools help
