#!/usr/bin/env bash
# Installs the commit at HEAD as a user would: from main, from a rehearsed release
# candidate, and from the release that follows it. It then raises only the root module to a later
# release. A temporary repository stands in
# for the public one. The durable tutorial needs the programs of PostgreSQL.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/modules.sh

fail() {
	echo "rehearse.sh: $*" >&2
	exit 1
}

# new_program PACKAGE... enters a new module whose program imports the packages.
new_program() {
	cd "$(mktemp -d "$tmp/user.XXXXXX")"
	{
		echo 'package main'
		printf 'import _ "%s"\n' "${@/#/$root/}"
		echo 'func main() {}'
	} >main.go
	go mod init example.com/user
}

# install [WANT] builds a program with each library, and installs both commands, at the versions $stable
# and $beta. If those are main, the commands' versions must contain WANT. It ends in the last program's module.
install() {
	local package dir version command
	for package in hashring vectorclock "${libraries[@]}"; do
		dir=$package
		[ -e "$checkout/$dir/go.mod" ] || dir=.
		version=$(version_of "$dir")
		echo "-- go get $package@$version"
		new_program "$package"
		go get "$root/$package@$version"
		go run .
		go mod tidy
		[ "$version" = main ] || go list -m all | expect_versions
	done
	for command in ringbench clusterluck; do
		version=$(version_of "cmd/$command")
		echo "-- go install $command@$version"
		go install "$root/cmd/$command@$version"
		"$GOBIN/$command" version | grep -F "${1:-$version}"
		[ "$version" = main ] || go version -m "$GOBIN/$command" | awk '$1 == "mod" || $1 == "dep" { print $2, $3 }' | expect_versions
	done
	"$GOBIN/ringbench" list >/dev/null
}

# expect_versions reads lines of "module version", and fails unless each module of this project has
# its version of $stable and $beta.
expect_versions() {
	local ours module version
	ours=$(grep "^$root") || fail "found no module of this project"
	echo "$ours"
	while read -r module version; do
		[ "$version" = "$(version_of "$(dir_of "$module")")" ] || fail "$module has the wrong version"
	done <<<"$ours"
}

# raise_root OLD builds a program with every library at the version OLD, and the root module at $stable.
raise_root() {
	local package packages=()
	echo "-- the libraries at $1, with the root module at $stable"
	for package in "${libraries[@]}"; do
		packages+=("$root/$package@$1")
	done
	new_program "${libraries[@]}"
	go get "${packages[@]}"
	go get "$root@$stable"
	go mod tidy
	go run .
	go list -m all | beta=$1 expect_versions
}

# next_minor DIR FIRST prints the minor version that follows a module's last release, or FIRST if it has none.
next_minor() {
	final_versions "$1" | awk -F . -v following="$2" '{ following = $1 "." $2 + 1 ".0" } END { print following }'
}

# start_next_version adds the unreleased section, which the changelog lacks just after a release.
start_next_version() {
	printf '## Unreleased\n\n%s\n' "$(cat CHANGELOG.md)" >CHANGELOG.md
	git commit -qam "docs: start the next version"
}

# refuse STABLE BETA fails if release.sh accepts the versions.
refuse() {
	local status=0
	scripts/release.sh "$@" 2>/dev/null || status=$?
	[ $status = 2 ] || fail "scripts/release.sh $* exits $status, want 2"
}

# release publishes $stable and $beta from the clone to the temporary repository.
release() {
	local dir
	echo "-- release $stable and $beta"
	scripts/release.sh "$stable" "$beta" 2>"$tmp/warnings" | sh -eux || fail "cannot release $stable: $(cat "$tmp/warnings")"
	grep -F 'warning: origin is' "$tmp/warnings" || fail "scripts/release.sh did not warn of the temporary origin"
	for dir in . cmd/ringbench cmd/clusterluck; do
		[ "$(described_version "$dir")" = "$(version_of "$dir")" ] || fail "make dist would not stamp the version of $dir"
	done
	grep -m 1 '^## ' CHANGELOG.md | grep -F "## $stable and $beta (" || fail "the changelog does not start with $stable"
	grep -F "$root/hashring@$stable" README.md || fail "the README does not install the ring at $stable"
	grep -F "$root/membership@$beta" README.md || fail "the README does not install the cluster at $beta"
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

libraries=()
for dir in "${released[@]}"; do
	case $dir in . | cmd/*) ;; *) libraries+=("$dir") ;; esac
done

# At a release, main has the tagged versions in place of the commit.
want=${commit:0:12}
[ -z "$(git tag --points-at HEAD 'v*')" ] || want=v
stable=main beta=main
install "$want"

echo "-- the root module's tests, from the read-only module cache"
go test -short -run 'Golden|Clusterluck|Example|Fuzz' "$root/hashring/..." "$root/vectorclock/..."
go test -short "$root/internal/..."

git clone -q -c user.name=rehearsal -c user.email=rehearsal@example.com "$tmp/remote.git" "$tmp/tree"
cd "$tmp/tree"
refuse
refuse v1.99.0
refuse v0.99.0 v1.99.0
refuse v1.99.0 v1.99.0
refuse v1.99.0 v0.99.0-rc.1
for wrong in v2.0.0 v1.1 v1.1.0.1 v1.01.0 v1.0.0-rc v1.0.0-rc.01 v1.0.0-beta.1; do
	refuse "$wrong" v0.99.0
done

# None of these origins deserves a warning.
for url in "https://$root" "https://user@$root.git/" "git@${root/\//:}.git" "ssh://git@${root/\//:22/}"; do
	[ "$(repository_path "$url")" = "$root" ] || fail "$url is not recognized as $root"
done

# Rehearse the versions that come next.
[ -z "$(final_versions .)" ] || start_next_version
final_stable=$(next_minor . v1.0.0) final_beta=$(next_minor transport v0.1.0)
candidate=-rc.$(($(git tag --list "$final_stable-rc.*" | wc -l) + 1))
for suffix in "$candidate" ''; do
	stable=$final_stable$suffix beta=$final_beta$suffix
	release
	refuse "$stable" "$beta"
	(install)
	follow_tutorials
done

# With a section to release, only the versions can be the reason for a refusal.
start_next_version
stable=$(next_minor . '') beta=$(next_minor transport '')
refuse "$final_stable-rc.99" "$beta-rc.1"
refuse "$stable" "$final_beta"
refuse "$stable" v0.0.99

release
(raise_root "$final_beta")
