#!/usr/bin/env bash
# Runs tests as a user who has settings, and fails if they change the user's files. The
# settings are invalid, so a test that reads one fails too.
#
#   scripts/isolation.sh COMMAND...    runs a command under this system's rule for the config directory
#   scripts/isolation.sh               runs the commands' short tests under the rule of macOS
set -euo pipefail
cd "$(dirname "$0")/.."

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# mac_overlay prints an overlay for the go command, in which the config directory depends on HOME alone.
mac_overlay() {
	local rule='func() (string, error) { h, err := os.UserHomeDir(); return h + "/Library/Application Support", err }()'
	local file copy separator=
	echo '{"Replace": {'
	for file in $(git grep -lF --untracked 'os.UserConfigDir()' '*.go'); do
		copy=$tmp/${file//\//_}
		sed "s|os\.UserConfigDir()|$rule|g" "$file" >"$copy"
		echo "$separator\"$PWD/$file\": \"$copy\""
		separator=,
	done
	echo '}}'
}

if [ $# = 0 ]; then
	mac_overlay >"$tmp/overlay"
	# The other packages isolate their tests in the same way, which internal/tidy checks.
	set -- go test -short -vet=off -ldflags='-s -w' -overlay "$tmp/overlay" ./internal/testenv ./cmd/clusterluck ./cmd/ringbench
fi

home=$tmp/home
for config in "$home/.config" "$home/Library/Application Support"; do
	mkdir -p "$config"/{clusterluck,ringbench,go/telemetry}
	for file in clusterluck/{config.json,cookie,history} ringbench/config.json; do
		echo planted >"$config/$file"
	done
	echo off >"$config/go/telemetry/mode" # otherwise the go command writes its counters here
done
cp -R "$home" "$tmp/before"

# The go command and git keep their own files.
for name in GOENV GOCACHE GOPATH GOMODCACHE; do
	export "$name=$(go env "$name")"
done
export GIT_CONFIG_GLOBAL=${GIT_CONFIG_GLOBAL:-$HOME/.gitconfig} NETRC=${NETRC:-$HOME/.netrc}

code=0
env HOME="$home" XDG_CONFIG_HOME="$home/.config" DATABASE_URL=planted: PGPORT=planted \
	CLUSTERLUCK_CONFIG="$home/missing" CLUSTERLUCK_PORT=planted CLUSTERLUCK_PLANTED=1 \
	RINGBENCH_CONFIG="$home/missing" RINGBENCH_SEED=planted "$@" || code=$?
diff -r "$tmp/before" "$home" || { echo "the tests changed the user's files" >&2 && exit 1; }
exit $code
