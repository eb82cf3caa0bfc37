#!/usr/bin/env bash
# Tags every released module at HEAD with one version, and prints the command
# that publishes the tags. It pushes nothing. See docs/internals/releasing.md.
#
#   scripts/release.sh v0.1.0
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/modules.sh

fail() {
	echo "release.sh: $*" >&2
	exit 2
}

version=${1-}
# From v2 on, Go requires the major version in the module path.
[[ $version =~ ^v[01](\.(0|[1-9][0-9]*)){2}$ ]] || fail "invalid version '$version': want v0.N.N or v1.N.N"
git merge-base --is-ancestor HEAD main || fail "HEAD is not on main"
git diff --quiet HEAD || fail "the working tree has uncommitted changes"
scripts/pin.sh --check

tags=()
for dir in "${released[@]}"; do
	tag=$dir/$version
	tags+=("${tag#./}")
done
# One transaction creates all the tags, or none if one of them exists.
printf 'create refs/tags/%s HEAD\n' "${tags[@]}" | git update-ref --stdin
echo "git push --atomic origin main ${tags[*]}"
