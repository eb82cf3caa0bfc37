#!/usr/bin/env bash
# Writes the files of a commit into a directory, for the compatibility checks.
#
#   scripts/unpack.sh COMMIT DIR
#
# A commit from before scripts/rename.sh gets the present module path, so that its
# API can be compared, and so that the present test programs build in it.
set -euo pipefail
[ $# = 2 ] || {
	echo "usage: scripts/unpack.sh COMMIT DIR" >&2
	exit 2
}
mkdir -p "$2"
tree=$(cd "$2" && pwd)
cd "$(dirname "$0")/.."
. scripts/modules.sh

git archive "$1" | tar -x -C "$tree"
former=$(sed -n 's/^module //p' "$tree/go.mod")
if [ "$former" != "$root" ]; then
	grep -rlIF "$former" "$tree" | replace_path "$former" "$root"
fi
