#!/usr/bin/env bash
# Looks for tests that fail only sometimes. It builds the tests once, and repeats them as "go test work" runs them.
#
#   scripts/repeat.sh                    the three groups below
#   scripts/repeat.sh entity             only the named groups
#   PASSES=1 scripts/repeat.sh           a tenth of the default
#
#   group    tests                                         passes
#   all      every package                                 PASSES, which is 10 by default
#   servers  packages genserver, membership and service    5 * PASSES
#   entity   package entity's that take under QUICK        20 * PASSES
#
# QUICK is in seconds, and is 0.2 by default. In the first half of a group's passes, two test programs run at once.
# In the second half six do, which starves them of CPU as a busy machine does. The output of each failure stays in
# the directory OUT, which is a new temporary one by default. The last lines give the counts as JSON, for
# RELIABILITY.md.
set -euo pipefail
cd "$(dirname "$0")/.."

passes=${PASSES:-10} quick=${QUICK:-0.2}
[ $# != 0 ] || set -- all servers entity

usage() {
	echo "repeat.sh: $1" >&2
	exit 2
}
[[ $passes =~ ^[1-9][0-9]*$ ]] || usage "invalid PASSES '$passes': want a positive integer"
[[ $quick =~ ^[0-9]*\.?[0-9]+$ ]] || usage "invalid QUICK '$quick': want a number of seconds"
for group; do
	[[ $group =~ ^(all|servers|entity)$ ]] || usage "unknown group '$group': want all, servers or entity"
done

bin=$(mktemp -d) out=${OUT:-$(mktemp -d)}
trap 'rm -rf "$bin"; [ -n "${OUT:-}" ] || rmdir "$out" 2>/dev/null || true' EXIT
mkdir -p "$out"

# build DIR... compiles the tests of each directory, unless an earlier group has.
build() {
	local dir
	for dir; do
		[ -e "$bin/${dir//\//_}.test" ] || go test -c -o "$bin/${dir//\//_}.test" "./$dir"
	done
}

# run_tests DIR FLAG... runs the tests of a directory once.
run_tests() {
	(cd "$1" && "$bin/${1//\//_}.test" -test.timeout 10m -test.paniconexit0 "${@:2}")
}

# run_logged GROUP PATTERN PASS DIR runs the tests that match the pattern. If they fail, it keeps their output, and
# adds the pass to the group's list of failures.
run_logged() {
	local group=$1 pattern=$2 pass=$3 dir=$4
	local log=$out/$group-$pass-${dir//\//_}.log
	if run_tests "$dir" -test.run "$pattern" >"$log" 2>&1; then
		rm "$log"
		echo "$group, pass $pass: ok $dir"
		return
	fi

	echo "$group, pass $pass: FAIL $dir: $log"
	echo "$pass" >>"$bin/$group.failed" || return 1 # fails xargs and thus the script, which would otherwise pass
	grep -aE -m 5 '^(--- FAIL|panic|fatal error)' "$log" || true
}
export -f run_tests run_logged
export bin out

# run_passes GROUP PATTERN JOBS FIRST LAST DIR... runs a range of passes, with JOBS test programs at once. The passes
# share one queue, so that a group of few packages is starved too, and no core waits for the end of a pass.
run_passes() {
	local group=$1 pattern=$2 jobs=$3 first=$4 last=$5 pass dir
	[ "$first" -le "$last" ] || return 0
	for ((pass = first; pass <= last; pass++)); do
		for dir in "${@:6}"; do
			echo "$pass $dir"
		done
	done | xargs -P "$jobs" -n 2 bash -c 'run_logged "$@"' - "$group" "$pattern"
}

# repeat GROUP COUNT PATTERN DIR... makes the passes of a group, and adds their result to the summary.
repeat() {
	local group=$1 count=$2 pattern=$3 failed
	local half=$(((count + 1) / 2))
	: >"$bin/$group.failed"

	run_passes "$group" "$pattern" 2 1 "$half" "${@:4}"
	run_passes "$group" "$pattern" 6 $((half + 1)) "$count" "${@:4}"

	failed=$(($(sort -u "$bin/$group.failed" | wc -l)))
	summary+=$'\n'"$group: $failed of $count passes failed"
	counts+=$'\n'"{\"passes of $group\":$count,\"violations\":$failed}"
	[ $failed = 0 ] || code=1
}

# quick_tests DIR prints a pattern that matches the tests that took less than QUICK in one run.
quick_tests() {
	local log=$out/timing-${1//\//_}.log names
	if ! run_tests "$1" -test.v >"$log" 2>&1; then
		echo "FAIL $1: $log" >&2
		return 1
	fi
	names=$(awk -v limit="$quick" '/^--- PASS: / && substr($4, 2) + 0 < limit + 0 { print $3 }' "$log")
	rm "$log"
	[ -n "$names" ] || usage "no test of $1 takes under $quick s"
	echo "$1: $(wc -l <<<"$names") tests take under $quick s" >&2
	echo "^($(paste -s -d '|' - <<<"$names"))\$"
}

summary='' counts='' code=0
for group; do
	case $group in
	all)
		listed=$(go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.Dir}}{{end}}' work)
		dirs=()
		while read -r dir; do
			[ "$dir" != "$PWD" ] || dir=.
			dirs+=("${dir#"$PWD"/}")
		done <<<"$listed"
		build "${dirs[@]}"
		repeat all "$passes" '' "${dirs[@]}"
		;;
	servers)
		dirs=(transport/genserver membership membership/service)
		build "${dirs[@]}"
		repeat servers $((5 * passes)) '' "${dirs[@]}"
		;;
	entity)
		build membership/entity
		pattern=$(quick_tests membership/entity)
		repeat entity $((20 * passes)) "$pattern" membership/entity
		;;
	esac
done
echo "$summary$counts"
exit $code
