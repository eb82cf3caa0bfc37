#!/usr/bin/env bash
# Installs the commit at HEAD as a user would: from main, from a rehearsed release
# candidate, and from the release that follows it. A temporary repository stands in
# for the public one. The durable tutorial needs the programs of PostgreSQL.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/modules.sh

fail() {
	echo "rehearse.sh: $*" >&2
	exit 1
}

# install VERSION WANT builds a program with each library, and installs both
# commands, whose version must contain WANT. It ends in the last program's module.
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
		[ "$1" = main ] || go list -m all | expect_version "$1"
	done
	for command in ringbench clusterluck; do
		echo "-- go install $command@$1"
		go install "$root/cmd/$command@$1"
		"$GOBIN/$command" version | grep -F "$2"
		[ "$1" = main ] || go version -m "$GOBIN/$command" | awk '$1 == "mod" || $1 == "dep" { print $2, $3 }' | expect_version "$1"
	done
	"$GOBIN/ringbench" list >/dev/null
}

# expect_version VERSION reads lines of "module version", and fails unless all modules
# of this project have VERSION.
expect_version() {
	local ours
	ours=$(grep "^$root") || fail "found no module of this project"
	echo "$ours"
	[ "$(cut -d ' ' -f 2 <<<"$ours" | sort -u)" = "$1" ] || fail "want only version $1"
}

# start_next_version adds the unreleased section, which the changelog lacks just after a release.
start_next_version() {
	printf '## Unreleased\n\n%s\n' "$(cat CHANGELOG.md)" >CHANGELOG.md
	git commit -qam "docs: start the next version"
}

# refuse VERSION fails if release.sh accepts VERSION.
refuse() {
	local status=0
	scripts/release.sh "$1" 2>/dev/null || status=$?
	[ $status = 2 ] || fail "scripts/release.sh $1 exits $status, want 2"
}

# release VERSION publishes a version from the clone to the temporary repository.
release() {
	local dir
	echo "-- release $1"
	scripts/release.sh "$1" 2>"$tmp/warnings" | sh -eux || fail "cannot release $1: $(cat "$tmp/warnings")"
	grep -F 'warning: origin is' "$tmp/warnings" || fail "scripts/release.sh did not warn of the temporary origin"
	[ "$(git describe --tags --match 'v*')" = "$1" ] || fail "make dist would not stamp $1"
	grep -m 1 '^## ' CHANGELOG.md | grep -F "## $1 (" || fail "the changelog does not start with $1"
	if git grep -nE "$root\S*@main|No version is tagged yet" -- '*.md' ':!docs/appendix'; then
		fail "these lines are out of date"
	fi
	scripts/pin.sh --check
	for dir in "${released[@]}"; do
		go -C "$dir" mod tidy -diff
	done
	# The workspace and the unreleased modules must load without an edit.
	GOWORK='' go list work >/dev/null
	go -C examples list -deps ./... >/dev/null
}

# follow_tutorials runs the tutorials of the clone, with their own install lines. The
# tests are those of the checkout, and are built with its settings.
follow_tutorials() (
	echo "-- the tutorials"
	cat >"$tmp/go" <<-END
		#!/bin/sh
		GOWORK=off GOMODCACHE='$GOMODCACHE' GOFLAGS='$GOFLAGS' exec go "\$@"
	END
	chmod +x "$tmp/go"
	export TUTORIAL_GO=$tmp/go TUTORIAL_PAGES=$tmp/tree/docs/tutorials
	export GOWORK='' GOMODCACHE=$checkout_cache GOFLAGS=$checkout_flags
	cd "$checkout"
	go test -count=1 -timeout 1h -v -run TutorialPages -skip TutorialPages/build-a-durable-service ./examples/pages
	go test -count=1 -timeout 1h -v -tags postgres -run PostgresTutorial ./integration/stores | tee "$tmp/log"
	grep -q '^--- PASS: TestPostgresTutorial' "$tmp/log" || fail "the durable tutorial did not run"
)

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
checkout=$PWD checkout_cache=$(go env GOMODCACHE) checkout_flags=$(go env GOFLAGS)
commit=$(git rev-parse HEAD)
use_local_remote "$tmp/remote.git"
use_temporary_cache "$tmp/modules"
# With -trimpath, the build cache serves a module wherever it is unpacked.
export GOFLAGS="$GOFLAGS -trimpath" GOBIN=$tmp/bin

install main "$(git describe --tags --exact-match --match 'v*' 2>/dev/null || echo "${commit:0:12}")"

echo "-- the root module's tests, from the read-only module cache"
go test -short -run 'Golden|Clusterluck|Example|Fuzz' "$root/hashring/..." "$root/vectorclock/..."
go test -short "$root/internal/..."

git clone -q -c user.name=rehearsal -c user.email=rehearsal@example.com "$tmp/remote.git" "$tmp/tree"
cd "$tmp/tree"
for wrong in '' v2.0.0 v0.1 v0.1.0.1 v0.01.0 v1.0.0-rc v1.0.0-rc.01 v1.0.0-beta.1; do
	refuse "$wrong"
done

# None of these origins deserves a warning.
for url in "https://$root" "https://user@$root.git/" "git@${root/\//:}.git" "ssh://git@${root/\//:22/}"; do
	[ "$(repository_path "$url")" = "$root" ] || fail "$url is not recognized as $root"
done

# Rehearse the version that comes next.
latest=$(final_versions | tail -n 1)
final=v1.0.0
if [[ $latest = v1.* ]]; then
	final=v1.$(($(cut -d . -f 2 <<<"$latest") + 1)).0
	start_next_version
fi
candidate=$final-rc.$(($(git tag --list "$final-rc.*" | wc -l) + 1))

for version in "$candidate" "$final"; do
	release "$version"
	refuse "$version"
	(install "$version" "$version")
	follow_tutorials
done

# With a section to release, only the version can be the reason for a refusal.
start_next_version
refuse "$final-rc.99"
refuse v0.99.0
