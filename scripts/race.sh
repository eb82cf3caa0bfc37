#!/usr/bin/env bash
# Runs the race detector on the packages whose tests start goroutines, directly
# or through an import. A test opts out with testenv.SkipUnderRace.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/modules.sh

starts=$(git grep -lE --untracked '(^|[^/"`[:alnum:]])(go (func|[[:alnum:]_.]+)\(|[[:alnum:]_]+\.(Go|Parallel|RunParallel|AfterFunc)\(|synctest\.)|"net/http' '*.go' |
	sed -E "s|^(.*)/[^/]*_test\.go\$|$root/\1.test|; t; s|^(.*)/[^/]*\$|$root/\1|" | sort -u | tr '\n' ' ')
# internal/tidy only mentions those names, and the properties in fuzz run in one goroutine.
packages=$(go list -test -f '{{.ImportPath}}{{range .Deps}} {{.}}{{end}}' work | awk -v starts="$starts" '
	BEGIN { n = split(starts, list, " "); for (i = 1; i <= n; i++) some[list[i]] }
	$1 ~ /\.test$/ { for (i = 1; i <= NF; i++) if ($i in some) { print substr($1, 1, length($1) - 5); next } }' |
	grep -vE '/(internal/tidy|fuzz)$')

# Clearing the detector's memory in place is faster than having the kernel remap it.
export GORACE="clear_shadow_mmap_threshold=1000000000 ${GORACE-}"
# shellcheck disable=SC2086 # one word per package
CGO_ENABLED=1 go test -race -short $packages
