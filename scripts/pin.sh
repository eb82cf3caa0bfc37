#!/usr/bin/env bash
# Keeps the released modules installable from main. Each requires its siblings
# at a commit, its pin, so "go get" builds the siblings' code as of that commit.
#
#   scripts/pin.sh           update the stale pins in dependency order, and commit them
#   scripts/pin.sh --check   list the stale pins, and exit 1 if there are any
#
# Never amend, rebase or squash a pinned commit: its pins would stop resolving.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/modules.sh

# stale DIR prints the siblings whose pins in DIR/go.mod lag behind their code.
stale() {
	local module version dir commit code
	while read -r module version; do
		dir=${module#"$root"} dir=${dir#/}
		case $version in
		*-*-*) commit=${version##*-} ;;
		*) commit=refs/tags/${dir:+$dir/}$version ;;
		esac
		if [ -n "$dir" ]; then
			code=("$dir")
			for dir in $(git ls-files "$dir/*/go.mod"); do code+=(":!${dir%go.mod}"); done
		else
			code=('*.go' go.mod)
			# Packages may embed any file below their directories.
			for dir in $(git ls-files '*/*.go' | cut -d/ -f1 | sort -u); do code+=("$dir"); done
			for dir in $(git ls-files '*/go.mod'); do code+=(":!${dir%go.mod}"); done
		fi
		code+=(':!*_test.go' ':!*/testdata/*' ':!*.md' ':!*go.sum')
		git merge-base --is-ancestor "$commit" HEAD 2>/dev/null && git diff --quiet "$commit" -- "${code[@]}" ||
			echo "$module"
	done < <(siblings "$1")
}

# pin DIR moves the stale pins of a module to HEAD, and commits them.
pin() (
	local dir=$1 module modules version
	modules=$(stale "$dir")
	[ -n "$modules" ] || return 0
	use_local_remote "$(mktemp -d "$tmp/remote.XXXXXX")"
	for module in $modules; do
		version=$(go -C "$tmp" list -m -f '{{.Version}}' "$module@$(git rev-parse HEAD)")
		go -C "$dir" mod edit -require="$module@$version" -dropreplace="$module"
	done
	go -C "$dir" mod tidy
	git commit -q -m "$dir: pin siblings to $(git rev-parse --short HEAD)" \
		-m "Users who install this module get its siblings at the pinned commit." -- "$dir/go.mod" "$dir/go.sum"
	git log -1 --format=%s
)

case $* in
'' | --check) ;;
*)
	echo "usage: scripts/pin.sh [--check]" >&2
	exit 2
	;;
esac
lagging=$(for dir in "${released[@]}"; do stale "$dir" | sed "s|^|$dir/go.mod: stale pin of |"; done)
[ -n "$lagging" ] || exit 0
if [ "$(git rev-parse --is-shallow-repository)" = true ]; then
	echo "pin.sh: the pinned commits may be missing from this shallow clone; run git fetch --unshallow" >&2
	exit 2
elif [ "$*" = --check ]; then
	printf '%s\nRun scripts/pin.sh to update the pins.\n' "$lagging" >&2
	exit 1
elif ! git diff --quiet HEAD; then
	echo "pin.sh: the working tree has uncommitted changes; commit them first" >&2
	exit 2
fi

# After a failure, uncommitted pins would look current to the next run, so undo them.
cleanup() {
	local status=$?
	rm -rf "$tmp"
	[ $status != 0 ] || return 0
	git checkout -q HEAD -- '*go.mod' '*go.sum'
	echo "pin.sh: failed, and undid its uncommitted edits; fix the cause, then $retry" >&2
}
tmp=$(mktemp -d) retry="run it again"
trap cleanup EXIT
for dir in "${released[@]}"; do
	pin "$dir"
done
retry="run make tidy and commit"

# The unreleased modules replace their siblings, but must list versions no older than the pins.
for file in $(git grep -l "$root.* => " '*/go.mod'); do
	GOWORK=off go -C "${file%go.mod}" mod tidy
done
git diff --quiet || git commit -qam "all: tidy the unreleased modules" -m "They must require versions no older than the pins."
