# Shortcuts for the repository's commands. See CONTRIBUTING.md.

.PHONY: help test ci full dist pin race cover chaos fuzz bench compare staticcheck tidy footprint

help: ## list the targets
	@sed -n 's/^\([a-z]*\):.*## /\1	/p' Makefile

test: ## the tests of every module in the workspace
	go test work

ci: ## the checks that every change needs
	.ci/run

full: ## every check, including the slow ones
	.ci/run full

dist: ## release archives in dist/; PLATFORMS=linux/amd64 builds one
	scripts/dist.sh

pin: ## update and commit the versions at which modules require their siblings
	scripts/pin.sh

race: ## the tests under the race detector
	go test -race work

cover: ## coverage of each package by the tests of all modules, about ten minutes
	dir=$$(mktemp -d) && \
	go test -cover -coverpkg=github.com/clusterluck/clusterluck/... work -args -test.gocoverdir=$$dir && \
	go tool covdata percent -i=$$dir && \
	rm -r $$dir

chaos: ## a thousand faults on real processes, about 20 minutes
	go run ./cmd/clusterluck chaos --for 20m

fuzz: ## every native fuzz target with 200,000 inputs
	FUZZTIME=200000x .ci/run fuzz

bench: ## the benchmarks, ten times each, as benchstat reads them
	go test -run '^$$' -bench . -count 10 work

compare: ## this ring against other libraries, in one run
	go -C bench run ./cmd/compare

staticcheck: ## the linter over the root module
	GOWORK=off go tool -modfile=tools/go.mod staticcheck ./...

tidy: ## run go mod tidy in every module, fetching siblings from this repository
	bash -ec '. scripts/modules.sh; tmp=$$(mktemp -d); trap "rm -rf $$tmp" EXIT; use_local_remote $$tmp; \
		for file in $$(git ls-files "*go.mod"); do go -C $$(dirname $$file) mod tidy; done'

footprint: ## check the module graph of a program that imports only the ring
	go test -count=1 -run Footprint ./internal/tidy
