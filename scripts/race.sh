#!/usr/bin/env bash
# Runs the race detector on the packages whose tests start goroutines, directly
# or through an import. A test opts out with testenv.SkipUnderRace.
#
#   scripts/race.sh [PACKAGE [FLAG...]]
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/modules.sh

concurrent_packages() {
	starts=$(git grep -lE --untracked '(^|[^/"`[:alnum:]])(go (func|[[:alnum:]_.]+)\(|[[:alnum:]_]+\.(Go|Parallel|RunParallel|AfterFunc)\(|synctest\.)|"net/http' '*.go' |
		sed -E -e "s|^(.*)/[^/]*_test\.go\$|$root/\1.test|" -e t -e "s|^(.*)/[^/]*\$|$root/\1|" | sort -u | tr '\n' ' ')
	# internal/tidy only mentions those names, and the properties in fuzz run in one goroutine.
	go list -test -f '{{.ImportPath}}{{range .Deps}} {{.}}{{end}}' work | awk -v starts="$starts" '
		BEGIN { n = split(starts, list, " "); for (i = 1; i <= n; i++) some[list[i]] }
		$1 ~ /\.test$/ { for (i = 1; i <= NF; i++) if ($i in some) { print substr($1, 1, length($1) - 5); next } }' |
		grep -vE '/(internal/tidy|fuzz)$'
}
packages=${1:-$(concurrent_packages)}

# Clearing the detector's memory in place is faster than having the kernel remap it.
export GORACE="clear_shadow_mmap_threshold=1000000000 ${GORACE-}"
export CGO_ENABLED=1
log=$(mktemp)
trap 'rm -f "$log"' EXIT
# shellcheck disable=SC2086 # one word per package
go test -race -short -timeout 30m $packages "${@:2}" 2>&1 | tee "$log" && exit

# The detector itself can crash when two threads run the timers of one
# synctest bubble (https://go.dev/issue/78156). Such a run has no verdict, so it is
# repeated with GOMAXPROCS=1, where that cannot happen, provided that no test failed and
# no race was reported. A fault in Go code prints neither of these two signatures.
crashed=$(awk '
	/--- FAIL|WARNING: DATA RACE/ { failed = 1 }
	/^(ThreadSanitizer: CHECK failed|SIGSEGV: segmentation violation)/ { crash = 1 }
	/^FAIL\t/ { if (crash) print $2; else failed = 1; crash = 0 }
	END { exit failed }' "$log")
[ -n "$crashed" ]
echo "warning: the race detector crashed; repeating on one CPU: $crashed"
# shellcheck disable=SC2086
go test -race -short -timeout 30m -cpu 1 $crashed "${@:2}"
