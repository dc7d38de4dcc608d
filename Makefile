# What one does here. `make` alone lists it.
.DEFAULT_GOAL := help
.PHONY: help run demo build provider test ci test-all test-full nightly race bench bench-publish bench-dns bench-probe bench-size bench-small bench-restart bench-outage bench-clients bench-warnings bench-kubernetes chart-operations two-clusters soak outages forecasts stories fuzz sim screenshots docs lint fmt generate package image release install clean

TOOL    := ./scripts/tool
# The time limit only ends a hang, so a busy machine must not reach it.
TEST    := go test -timeout=8h
# Without its programs, the tests with Kubernetes would be skipped.
KUBE_TEST := PATH=$$(./scripts/kubernetes):$$PATH ROTA_KUBERNETES=required $(TEST)
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
ARCH    ?= $(shell go env GOARCH)
CONFIG  ?= rota.yaml
COUNT   ?= 1
SECONDS ?= 10
SERVICES ?= 1000,10000,100000
NIGHTS  ?= 400
STORIES ?= all
PREFIX  ?= /usr
DESTDIR ?=
BINARY  ?= bin/rota
IMAGE   ?= ghcr.io/rota-dns/rota:$(VERSION)

help: ## list what one does here
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/^([a-z-]+):.*## (.*)/  make \1|\2/' | column -t -s '|'

run: ## run rota in the foreground with CONFIG=rota.yaml
	go run ./cmd/rota run --config $(CONFIG)

demo: ## show the main job: no set-up, ends by ctrl-c
	go run ./cmd/rota demo

build: ## build ./bin/rota
	./scripts/build bin/rota

provider: ## build the provider for Terraform and OpenTofu into ~/.terraform.d/plugins
	./scripts/provider "$$HOME/.terraform.d/plugins"

test: ## the quick tests, and a list of those that were skipped
	./scripts/quick
	go -C terraform test ./...

ci: ## what each change needs: lint, generated files, and test-all with some tests under the race detector
	.ci/run

test-all: ## most tests, with real servers and the Debian package (as root on Debian)
	./test/all

test-full: ## lint and all tests, with the race detector, and all packages and the image
	.ci/run --full

nightly: ## the same with new seeds, lint, vet for ARM, macOS and FreeBSD, every fuzz target and a trial of every benchmark
	.ci/run --nightly

race: ## all tests, under the race detector where there are goroutines (as root)
	go run ./test/run -full

bench: ## every benchmark, COUNT=1 times, with allocations
	./scripts/bench $(COUNT)

bench-publish: ## a site of 10,000 services dies, and one verdict: until BIND, Knot and PowerDNS have it
	$(TEST) ./internal/publish -run='^$$' -bench='Change10000|Zones1000|OnWire' -benchmem -benchtime=5x -count=$(COUNT)

bench-dns: ## answers a second beside gdnsd, Knot, NSD, CoreDNS and a program that only returns packets, on one and two processors, by place, signed, and for each kind of question (as root, 15 minutes)
	$(TEST) ./test/bench/answers -run='^$$' -bench=Beside -benchtime=1x -full -priority
	$(TEST) ./test/bench/answers -run='^$$' -bench=Beside -benchtime=1x -full -priority -threads=2 -only=rota,gdnsd,Knot -names=100 -tcp=false
	$(TEST) ./test/bench/answers -run='^$$' -bench=Place -benchtime=1x -full -priority -names=100000 -tcp=false -rounds=61 -measure=400ms
	$(TEST) ./test/bench/answers -run='^$$' -bench=Signed -benchtime=1x -full -priority -names=100000 -rounds=21 -measure=500ms
	$(TEST) ./test/bench/answers -run='^$$' -bench=Questions -benchtime=1x -full -priority -names=5000 -rounds=11 -measure=300ms

bench-probe: ## probes a second, memory a target and 100,000 targets beside HAProxy, gdnsd, blackbox_exporter and others (as root, 9 minutes)
	$(TEST) ./test/bench/probing -run='^$$' -bench=Beside -benchtime=1x -full

bench-size: ## start, memory and single changes with SERVICES=1000,10000,100000, three nodes and BIND; BESIDE=FILE also measures another rota (half an hour)
	$(TEST) ./test/bench/size -run='^$$' -bench='Size|Steered' -benchtime=1x -services=$(SERVICES) -cluster=10000 -bind=10000 -beside='$(abspath $(BESIDE))'

bench-small: ## processor time, wake-ups and memory at rest with 1 and 60 names, beside gdnsd; BESIDE=FILE also measures another rota (3 minutes)
	$(TEST) ./test/bench/size -run='^$$' -bench=Small -benchtime=1x -rest=2m -beside='$(abspath $(BESIDE))'

bench-restart: package ## how long queries wait during each kind of restart, with the package under systemd (as root, 3 minutes)
	./scripts/installed '$(VERSION)' restarts

bench-outage: ## what clients lose in 27 outages, beside gdnsd and behind Unbound; fails if it is more than allowed, if an incident or the availability tells it wrongly, or if nobody is told (as root, 5 to 10 minutes)
	$(TEST) ./test/bench/outage -run='^$$' -bench=Outages -benchtime=1x -full

bench-warnings: ## in 17 of those and 50 random outages: if clients stay lost, `rota test` and `rota status` must have said so (as root, 10 minutes)
	$(TEST) ./test/bench/outage -run='^$$' -bench=Warnings -benchtime=1x -full

bench-clients: ## how long requests of Go, Python, curl and Java fail in outages and deploys, behind Unbound (as root, 4 minutes)
	$(TEST) ./test/bench/clients -run='^$$' -bench=Clients -benchtime=1x -full

bench-kubernetes: ## a node of 200 dies under 5,000 Services, with a real API server (as root, 4 minutes)
	$(KUBE_TEST) ./test/e2e -run='^$$' -bench=LargeKubernetes -benchtime=1x

chart-operations: ## lost queries during upgrades, a rollback, a drain and an outage of the API server, in each mode of the chart (as root, 20 minutes)
	$(KUBE_TEST) ./test/e2e -run=TestChartOperations -operations -v -parallel=2

two-clusters: ## failures and an ordinary day of one name over two real clusters (as root, 15 minutes; `make test-full` has the first failover)
	$(KUBE_TEST) ./test/e2e -run=TestTwoClusters -all-failures -v

soak: ## 24 virtual hours of 10,000 targets every 10 s with all kinds of faults, half an hour (`make test-full` has a shorter one)
	$(TEST) ./internal/probe -run=TestSoak -soak=10s -v

outages: ## what clients lose in all simulated outages with 2,000 addresses too, and in 10,000 random ones, half an hour (`make test-full` has a part)
	$(TEST) ./internal/scenario -run=. -full

forecasts: ## 50 random configurations and outages: real processes must answer as `rota test` has foretold (as root, 9 minutes; `make test-full` has two, without times)
	$(TEST) ./test/e2e -run=TestForecastTimes -forecasts=50 -v

stories: ## pairs of ordinary events, and a table of the broken promises (15 minutes); STORIES=two/drain+api-fails prints one time line
	cd test/nodes && $(TEST) -run='TestStories$$' -stories='$(STORIES)'

fuzz: ## every fuzz target for SECONDS=10
	./scripts/fuzz $(SECONDS)

sim: ## simulated nights of a cluster with all kinds of faults, NIGHTS=400 of them (`make test-full` has 30)
	$(TEST) ./internal/testutil/sim -run=. -seeds $(NIGHTS)
	$(TEST) ./test/nodes -run='TestRandomFaults$$' -seeds $$(($(NIGHTS) / 4))

screenshots: ## take the pictures of the documentation (as root, with chromium, scripts/nodejs and `npm ci` in test/browser)
	$(TEST) ./test/e2e -run=TestScreenshots -screenshots=$(CURDIR)/docs/images -count=1

docs: ## the manual as a site with menu and search, in dist/site (needs mkdocs and mkdocs-material)
	./scripts/site dist/site

lint: ## gofumpt, shellcheck, go vet, staticcheck
	./scripts/lint

fmt: ## format the code
	$(TOOL) gofumpt -w .

generate: ## write generated files again
	go generate ./...
	go -C terraform generate ./...

package: ## a tarball, a Debian and an RPM package in dist/: a static binary, the unit file, documents, manual pages
	./scripts/package '$(VERSION)' '$(ARCH)'

image: ## a container image for amd64, arm64 and arm in dist/, without a container engine; PUSH=yes also pushes it to the registry in IMAGE=REGISTRY/NAME:TAG
	./scripts/image '$(IMAGE)' '$(PUSH)'

release: ## all files of a release in dist/VERSION, and an APT repository: VERSION=v1.2.3 is a tag of this commit, SIGN_KEY=KEY a key of gpg
	SIGN_KEY='$(SIGN_KEY)' ./scripts/release '$(VERSION)'

install: ## put what `make build` built below DESTDIR and PREFIX=/usr: binary, systemd unit, checks, documents
	@test -x '$(BINARY)' || { echo 'there is no $(BINARY): run make build first' >&2; exit 1; }
	install -D -m 0755 -t '$(DESTDIR)$(PREFIX)/bin' '$(BINARY)'
	install -d '$(DESTDIR)$(PREFIX)/lib/systemd/system'
	set -e; for unit in rota.service rota-drain@.service; do \
		sed 's|/usr/bin/rota |$(PREFIX)/bin/rota |; s|:/usr/share/|:$(PREFIX)/share/|' config/$$unit >'$(DESTDIR)$(PREFIX)/lib/systemd/system/'$$unit; \
		chmod 0644 '$(DESTDIR)$(PREFIX)/lib/systemd/system/'$$unit; \
	done
	install -D -m 0755 -t '$(DESTDIR)$(PREFIX)/share/rota/checks' deploy/checks/*
	./scripts/documents '$(DESTDIR)$(PREFIX)/share/doc/rota'

clean: ## remove what was built
	rm -rf bin dist
