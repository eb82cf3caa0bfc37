#!/usr/bin/env bash
# Runs every fuzz target. FUZZTIME is the number of inputs for each target, such
# as 1500x (the default), or a number of seconds, such as 20s.
set -euo pipefail
cd "$(dirname "$0")/.."

fuzztime=${FUZZTIME:-1500x}
cache=$(go env GOCACHE)/fuzz
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# fuzz TARGET CORPUS always passes Go a count, and repeats until the time is
# up, because an expiring -fuzztime can fail a sound target (go.dev/issue/75804).
fuzz() {
	local inputs=${fuzztime%x} end=0 began=$SECONDS fits
	if [ "$inputs" = "$fuzztime" ]; then
		inputs=1500
		end=$((SECONDS + ${fuzztime%s}))
	fi
	while "$tmp/fuzz.test" -test.run '^$' -test.fuzz "^$1\$" -test.fuzztime "${inputs}x" \
		-test.fuzzminimizetime 1000x -test.fuzzcachedir "$2"; do
		((SECONDS < end)) || return 0
		fits=$((inputs * (end - SECONDS + 1) / (SECONDS - began + 1) + 1)) began=$SECONDS
		inputs=$((fits < 4 * inputs ? fits : 4 * inputs))
	done
	return 1
}

failed=()
for dir in $(git grep -l --untracked '^func Fuzz' '*_test.go' | xargs -n 1 dirname | sort -u); do
	read -r package module < <(go -C "$dir" list -f '{{.ImportPath}} {{.Module.Dir}}')
	# Link each package once, and instrument only its own module: the rest takes a minute to compile.
	instrumented=./...
	[[ $dir != fuzz/* ]] || instrumented=${package/\/fuzz\//\/}/... # fuzz/X tests package X
	go -C "$module" test -c -gcflags "$instrumented=-d=libfuzzer" -o "$tmp/fuzz.test" "$package"
	targets=$(cd "$dir" && "$tmp/fuzz.test" -test.list '^Fuzz')
	for target in $targets; do
		echo "-- go -C $dir test -run '^\$' -fuzz '^$target\$' -fuzztime $fuzztime"
		(cd "$dir" && fuzz "$target" "$cache/$package") || failed+=("$target")
	done
done
[ ${#failed[@]} = 0 ] || {
	echo "failed: ${failed[*]}"
	exit 1
}
