# shellcheck shell=bash
# Sourced by apicheck.sh and upgradecheck.sh, from the root of the repository.
#
# scripts/released holds the full hash of the last release. This file sets $release
# to that commit, and unpacks it into $tmp/release. $tmp is removed on exit.

module=github.com/clusterluck/clusterluck
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# Each tree is built through its own go.work. A module of this repository that
# the workspace does not provide is an error, not a download.
unset GOWORK
export GONOPROXY=$module GOVCS=$module:off

die() {
	echo "${0##*/}: $*" >&2
	exit 1
}

# build TREE COMMAND OUTPUT
build() {
	go -C "$1/cmd/$2" build -buildvcs=false -o "$3" . || die "cannot build $2 in $1"
}

release=$(cat scripts/released)
git cat-file -e "$release^{commit}" 2>/dev/null ||
	die "released commit $release is not in this clone; if the clone is shallow, run git fetch --unshallow"
scripts/unpack.sh "$release" "$tmp/release"
