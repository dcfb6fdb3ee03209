# instar. `make help` lists what there is.

VERSION ?= $(or $(shell packaging/version),$(error the checkout has no version))
GO      ?= go
# All programs are linked without data for debuggers. The compiler needs a seventh less time if it writes none.
NO_DWARF = -gcflags=all=-dwarf=false
export GOFLAGS := $(NO_DWARF) $(filter-out $(NO_DWARF),$(shell $(GO) env GOFLAGS))
# The product needs no C; the race detector does.
STATIC   = CGO_ENABLED=0 $(GO) build -trimpath
# The programs of instar also record their version, and that of the sdk.
STAMPED  = $(STATIC) -toolexec "'$(CURDIR)/packaging/stamp-versions'" -ldflags "-s -w -X main.version=$(VERSION)"
# What starts daemons has a folder of its own, and everything that belongs to it ends with the command.
SCRATCH  = .ci/scratch
# With other flags than those of STATIC, Go would compile all packages again.
RUN      = CGO_ENABLED=0 $(SCRATCH) $(GO) run -trimpath
GOBENCH  = CGO_ENABLED=0 $(SCRATCH) $(GO) test -trimpath -run '^$$'
# What the tour and the demo use.
TOUR     = $(addprefix ./cmd/,instard instar instar-compute-process instar-traffic-proxy instar-traffic-relay)

.DEFAULT_GOAL := build
.PHONY: help build scanner programs shop tour demo demo-disaster demo-patching test test-changed test-repeated soak lint proto proto-released screenshots generate chaos simulate dist site release-snapshot package vulncheck require-sdk tidy clean bench-fleet bench-haproxy bench-metrics bench-policy benchmarks-short

help: ## this list
	@awk -F ':.*## ' '/^[a-z%-]+:.*## / { printf "  make %-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: programs scanner $(addprefix driver-,metrics libvirt kubernetes ec2) ## every binary into build/bin, and the example shop into build/shop

driver-%: ## metrics, libvirt, kubernetes or ec2: the drivers of one module
	cd plugins/$* && $(STAMPED) -o $(CURDIR)/build/bin/ ./cmd/...

scanner: ## the scanner alone, which takes some minutes when it is built for the first time
	@mkdir -p build/bin
	cd plugins/scanner && $(STAMPED) -o $(CURDIR)/build/bin/ ./cmd/instar-scanner

programs: shop ## only the main module, because the others take long to build
	@mkdir -p build/bin
	$(STAMPED) -o build/bin/ ./cmd/...

shop:
	@for version in 1 2 3; do mkdir -p build/shop/$$version && \
	  $(STATIC) -ldflags "-s -w -X main.version=$$version" -o build/shop/$$version/shop ./examples/shop || exit 1; done

# Not into build/bin, where they would replace an instard that can write to S3 and Azure.
tour: ## only the programs of the tour into build/tour, without S3 and Azure, and the example shop
	@GO=$(GO) e2e/demo/compile build/tour $(VERSION) $(TOUR)
	@$(MAKE) --no-print-directory shop

demo: ## the five use cases under load; FULL=1 tells the long story, and writes build/demo.json; KEEP=1 keeps the cluster running
	@GO=$(GO) e2e/demo/compile build/tour $(VERSION) $(TOUR) ./e2e/demo
	@$(MAKE) --no-print-directory shop
	@$(SCRATCH) build/tour/demo -bin build/tour $(if $(FULL),-full) $(if $(KEEP),-keep)

# Its files are on a disk: on tmpfs, each round of a copy reads all files while the database is frozen.
demo-disaster: ## a compose project loses two machines and then its site; compares the losses with the predictions; needs root
	@test "$$(id -u)" = 0 || { echo 'demo-disaster needs root, for network namespaces and Docker: sudo env "PATH=$$PATH" make demo-disaster' >&2; exit 2; }
	@.ci/setup e2e/demo/disaster/packages
	@GO=$(GO) e2e/demo/compile build/disaster $(VERSION) $(TOUR) $(addprefix ./cmd/instar-,compute-docker traffic-keepalived) ./e2e/demo/disaster ./e2e/demo/disaster/web
	@rm -rf build/demo-disaster
	@PATH="$$PATH:/usr/sbin" TMPDIR=$${TMPDIR:-/var/tmp} $(SCRATCH) build/disaster/disaster -bin build/disaster

demo-patching: programs scanner ## an advisory comes, and a shop that has the vulnerability is patched under load
	$(RUN) ./e2e/demo -patching $(if $(KEEP),-keep)

test: ## the short tests; installs what they need. RACE=1: with the race detector, and the slow tests of packages
	$(SCRATCH) .ci/test $(if $(RACE),-race)

test-changed: ## long tests, first those of what has changed since the last release; begins none after BUDGET=20m; LIST=1 only prints their order
	$(SCRATCH) .ci/soak long -changed -budget $(or $(BUDGET),20m) $(if $(LIST),-list)

test-repeated: ## looks for short tests that fail by chance, in the folders that have changed since the last release; PART=FOLDER; ROUNDS=20; BUDGET=1h
	$(SCRATCH) .ci/soak long -repeat $(or $(ROUNDS),20) -budget $(or $(BUDGET),0) $(PART)

test-%: ## stories, upgrade or modules: what CI runs beside make test and make lint; host: the package on machines with systemd; debian: with the programs of Debian 13
	$(SCRATCH) .ci/soak $*

soak: ## the long tests that have not passed with their present inputs; PART=NAME: a part or a test; BUDGET=1h; LEDGER=FILE; LIST=1; RACE=1: with the race detector; FULL=1: also all other tests, with it
	$(SCRATCH) .ci/soak $(if $(FULL),full,long -budget $(or $(BUDGET),0) $(if $(LEDGER),-ledger $(LEDGER)) $(if $(RACE),-race) $(if $(LIST),-list) $(PART))

lint: ## the linters, apidiff and tsc over sources and configuration; ALL=1: also the modules that have not changed
	$(SCRATCH) .ci/lint

proto: ## the generated code of proto/, and docs/drivers/reference.md
	PATH="$$(dirname $$(.ci/tool protoc-gen-go)):$$(dirname $$(.ci/tool protoc-gen-go-grpc)):$$PATH" && \
	  cd proto && "$$(../.ci/tool buf)" generate
	"$$(.ci/tool buf)" build proto -o - | $(GO) run ./proto/reference > docs/drivers/reference.md

proto-released: ## with a release: from now on `buf breaking` guards what is in proto/ today
	"$$(.ci/tool buf)" build proto --exclude-source-info -o proto/released.txtpb

screenshots: ## the pictures of the console in docs/images
	.ci/setup
	$(SCRATCH) $(GO) test -count=1 ./e2e/console -run 'Screens|Map' -images $(CURDIR)/docs/images

generate: proto ## all generated files
	$(GO) generate ./...

# SHORT=1 only shows that a benchmark works: it takes seconds, judges no speed, and writes no results.
BENCH_FLAGS = $(if $(SHORT),-short) $(FLAGS)
# A benchmark is a program in e2e/bench, or a target bench-NAME of its own.
BENCHMARKS  = $(sort $(patsubst e2e/bench/%/main.go,%,$(wildcard e2e/bench/*/main.go)) $(shell sed -n 's/^bench-\([a-z-]*\):.*/\1/p' Makefile))

benchmarks-short: ## every benchmark with SHORT=1; needs root
	@failed=; for name in $(BENCHMARKS); do \
	  echo "== bench-$$name"; $(MAKE) --no-print-directory --silent bench-$$name SHORT=1 || failed="$$failed bench-$$name"; done; \
	  test -z "$$failed" || { echo "these benchmarks failed:$$failed" >&2; exit 1; }

bench-haproxy: ## the haproxy driver with 10, 100 and 1000 routes: new ones at once, changes, reading back
	.ci/setup
	$(if $(SHORT),INSTAR_BENCH_ROUTES=10) $(GOBENCH) -bench '^Benchmark(NewRoutes|Change)$$' -benchtime $(if $(SHORT),1x,10x) -timeout 30m ./plugins/traffic/haproxy

bench-metrics: ## what measuring 1,000 instances costs a node, memory for 10,000, and queries over an hour
	$(GOBENCH) -bench '^Benchmark(Measuring|History|Read)$$' $(if $(SHORT),-benchtime 1x) ./core/decide/measure ./core/observe/measurements/...

bench-policy: ## 1,000 services against 100 policies, beside Open Policy Agent
	cd e2e/bench/policy/opa && GOWORK=off $(STATIC) -o $(CURDIR)/build/bench-opa .
	$(RUN) ./e2e/bench/policy $(BENCH_FLAGS)

bench-fleet: programs ## a cluster in network namespaces; needs root. FLAGS="-voters 7 -workers 20 -services 100" sets its size
	@.ci/setup
	$(RUN) ./e2e/bench/fleet $(BENCH_FLAGS)

bench-%: ## peers, store, failover, proxy, switch, rollout, recreate, docker, vm, idle, age, audit, scale, rush, environment, address, forward, calls, volumes, ensemble, backup, derive or advisories: measures, writes build/bench-NAME.json
	@test -d e2e/bench/$* || { echo "there is no benchmark $*" >&2; exit 2; }
	@case $* in proxy|store|failover|switch|recreate|address|forward|volumes|backup) .ci/setup .ci/packages-bench ;; docker|vm|peers|derive|environment|ensemble|calls) .ci/setup ;; esac
	$(RUN) ./e2e/bench/$* $(BENCH_FLAGS)

bench-peers bench-rollout bench-recreate bench-idle bench-age bench-docker bench-rush bench-scale bench-environment bench-volumes bench-address bench-backup bench-derive bench-ensemble bench-forward bench-calls: programs
bench-advisories: scanner
bench-vm: programs driver-libvirt

DURATION ?= 1m
SEED     ?= 0

chaos: programs ## three hosts under faults at random: DURATION=10m, SEED=N repeats a schedule; needs root
	@.ci/setup
	@mkdir -p build/chaos && $(STATIC) -o build/chaos/ ./examples/shop ./e2e/apps/announce
	$(RUN) ./e2e/chaos/run -bin build/bin -shop build/chaos -duration $(DURATION) -seed $(SEED)
	HALF_BROKEN_FOR=$(DURATION) HALF_BROKEN_SEED=$(SEED) CGO_ENABLED=0 $(SCRATCH) $(GO) test -trimpath -count 1 -timeout 0 -v ./e2e/cluster -run TestHalfBrokenAtRandom

simulate: $(if $(AGAINST),,programs) ## a random operator: DURATION=10m, SEED=N repeats the commands, REPLAY=FILE plays one history, AGAINST=COMMIT uses its programs; needs root
	@.ci/setup
	@$(STATIC) -ldflags "-s -w" -o build/witness/ ./e2e/simulate/witness
	@bin=$(if $(AGAINST),$$(GO=$(GO) e2e/simulate/against "$(AGAINST)"),build/bin) && \
	  $(RUN) ./e2e/simulate/run -bin "$$bin" $(if $(AGAINST),,-source "$(CURDIR)") -duration $(DURATION) -seed $(SEED) -replay "$(REPLAY)" $(FLAGS)

site: ## the manual as a web site with a search, into build/site
	packaging/site/build build/site

# PLATFORMS="linux/amd64 darwin/arm64" and PROGRAMS="instar instard" narrow the next three. All of them take an hour on two cores.
dist: ## what a web server needs for a release, into dist/; needs INSTAR_SIGNING_KEY and INSTAR_RELEASES; PLATFORMS=linux/amd64 builds less
	packaging/dist $(VERSION) $(DIST)

release-snapshot: ## unsigned archives and packages of the working tree into dist/
	packaging/build $(VERSION) dist

package: ## Debian and RPM packages for this machine's processor alone, into dist/
	PLATFORMS="$(or $(PLATFORMS),linux/$(shell $(GO) env GOARCH))" packaging/build $(VERSION) dist --skip archive --skip sbom

vulncheck: build ## checks every program against Go's advisories; VULNDB is their address, or a folder
	packaging/vulncheck "$(or $(VULNDB),https://vuln.go.dev)" build/bin/*

require-sdk: ## after a change of sdk/ that is on main, and before a release: go.mod requires that sdk
	packaging/require-sdk

tidy: ## gives all modules one version of the libraries that they share, and runs go mod tidy in each
	.ci/versions
	for module in $$(.ci/modules); do (cd "$$module" && $(CURDIR)/packaging/from-clone $(GO) mod tidy) || exit 1; done

clean: ## removes what the other targets made
	rm -rf build dist
