#!/usr/bin/env bash
# Installs the commit at HEAD as a user would, first from main and then from a
# rehearsed release. A temporary repository stands in for the public one.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/modules.sh

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
commit=$(git rev-parse HEAD)
use_local_remote "$tmp/remote.git"
# The rehearsed version must stay out of the real module cache.
GOPROXY="file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)"
export GOPROXY GOMODCACHE=$tmp/modules GOFLAGS="-modcacherw -trimpath" GOBIN=$tmp/bin

# install VERSION WANT builds a program with each library, and installs both
# commands, whose version must contain WANT.
install() {
	local package command
	for package in hashring vectorclock "${released[@]}"; do
		case $package in . | cmd/*) continue ;; esac
		echo "-- go get $package@$1"
		cd "$(mktemp -d "$tmp/user.XXXXXX")"
		printf 'package main\nimport _ "%s"\nfunc main() {}\n' "$root/$package" >main.go
		go mod init example.com/user
		go get "$root/$package@$1"
		go run .
		go mod tidy
	done
	for command in ringbench clusterluck; do
		echo "-- go install $command@$1"
		go install "$root/cmd/$command@$1"
		"$GOBIN/$command" version | grep -F "$2"
	done
	"$GOBIN/ringbench" list >/dev/null
}

install main "$(git describe --tags --exact-match --match 'v*' 2>/dev/null || echo "${commit:0:12}")"

echo "-- the root module's tests, from the read-only module cache"
go test -short -run 'Golden|Clusterluck|Example|Fuzz' "$root/hashring/..." "$root/vectorclock/..."
go test -short "$root/internal/..."

git clone -q "$tmp/remote.git" "$tmp/tree"
cd "$tmp/tree"
for wrong in v2.0.0 v0.1 v0.1.0.1 v0.01.0; do
	if scripts/release.sh "$wrong" 2>/dev/null; then
		echo "scripts/release.sh accepts the invalid version $wrong"
		exit 1
	fi
done
version=v1.999.0
scripts/release.sh "$version" | sh -eux
install "$version" "$version"
