#!/usr/bin/env bash
# Runs the tables of integration/lifecycle against a release, and prints the rows
# that are worse in the working tree's recorded tables. Such a row is no failure:
# fix it, or explain it in the changelog.
#
#   scripts/behavior.sh [COMMIT]    the default is the commit in scripts/released
set -euo pipefail
cd "$(dirname "$0")/.."
release=${1:-$(cat scripts/released)}
package=integration/lifecycle

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
scripts/unpack.sh "$release" "$tmp"

# The present tests run on the release's library, so both tables have the same rows.
rm -rf "${tmp:?}/$package"
cp -R $package "$tmp/$package"
echo "the tables against ${release:0:7}:"
GOWORK=$tmp/go.work go -C "$tmp/$package" test -count=1 -run '^Test(Server|Async|Timers|Service)Table$' -update >"$tmp/log" ||
	{ cat "$tmp/log" && exit 1; }
go -C $package test -count=1 -against "$tmp/$package/testdata/behavior"
