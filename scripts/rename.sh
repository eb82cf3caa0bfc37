#!/usr/bin/env bash
# Changes the module path in every file, and commits the result. Run scripts/pin.sh
# afterward. See docs/internals/releasing.md.
#
#   scripts/rename.sh github.com/OWNER/NAME
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/modules.sh

fail() {
	echo "rename.sh: $*" >&2
	exit 2
}

path=${1-}
# The links to the manual have GitHub's form. For most other hosts, the go command would also
# ask the host for the repository's URL, so that pin.sh could not use the local one.
[[ $# = 1 && $path =~ ^github\.com/[A-Za-z0-9-]+/[A-Za-z0-9_]([A-Za-z0-9_.-]*[A-Za-z0-9_])?$ && $path != *.git ]] ||
	fail "invalid path '$*': want github.com/OWNER/NAME, without .git"
[ "$path" != "$root" ] || fail "the module path is already $root"
git diff --quiet HEAD || fail "the working tree has uncommitted changes"

# The working tree was clean, so this discards only the edits below.
trap 'git checkout -q HEAD -- .' ERR
git grep -lIF "$root" | replace_path "$root" "$path"
# The new path can sort differently among the imports.
git diff --name-only -- '*.go' | xargs "$(go env GOROOT)/bin/gofmt" -w
git commit -qam "all: change the module path to $path" -m "The go command fetches a module from the repository that its path names."
echo "The module path is now $path. Run scripts/pin.sh."
