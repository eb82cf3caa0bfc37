#!/usr/bin/env bash
# Adds a release commit to main, tags every released module at it, and prints the
# command that publishes both. It pushes nothing. See docs/internals/releasing.md.
#
#   scripts/release.sh v1.0.0-rc.1 v0.1.0-rc.1
#   scripts/release.sh v1.0.0 v0.1.0
#
# The first version is that of the root module and ringbench, and the second that of all others.
#
# The commit is prepared in a temporary clone, so a failure changes nothing here.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/modules.sh

fail() {
	echo "release.sh: $*" >&2
	exit 2
}

# tag_of DIR prints the tag that gives the module in DIR its new version.
tag_of() { echo "$(tag_prefix "$1")$(version_of "$1")"; }

# rewrite FILE SCRIPT edits a file with sed, whose flag -i is not portable.
rewrite() {
	sed -E "$2" "$1" >"$tmp/rewritten"
	cat "$tmp/rewritten" >"$1"
}

# update_changelog renames the first section, which must be unreleased or a release candidate's.
update_changelog() {
	local heading
	heading=$(grep -n -m 1 '^## ' CHANGELOG.md) || fail "CHANGELOG.md has no section"
	[[ $heading =~ [Uu]nreleased|-rc\. ]] || fail "CHANGELOG.md has no unreleased section at its top"
	rewrite CHANGELOG.md "${heading%%:*}s/.*/## $stable and $beta ($(date -u +%F))/"
}

# update_install_lines makes the pages install the new versions.
update_install_lines() {
	local file command="go (get|install) (-tool )?$root" old='@(main|v[0-9][-.0-9rc]*[0-9])'
	local any="(${command}[a-z/]*)$old" of_stable="($command(/(hashring|vectorclock|cmd/ringbench)[a-z/]*)?)$old"
	for file in $(git grep -lE "$any" -- '*.md' ':!CHANGELOG.md' ':!docs/appendix'); do
		rewrite "$file" "s#$any#\\1@$beta#g; s#$of_stable#\\1@$stable#g"
	done
	rewrite README.md 's/^No version is tagged yet\. //'
}

# require_siblings DIR makes a module require each of its siblings at its new version.
require_siblings() {
	local module
	for module in $(siblings "$1" | cut -d ' ' -f 1); do
		go -C "$1" mod edit -require="$module@$(version_of "$(dir_of "$module")")"
	done
}

# record_checksums DIR replaces the checksums of a module's siblings. With current pins,
# the siblings' code is unchanged, and so are the module's other dependencies.
record_checksums() {
	local module
	[ -n "$(siblings "$1")" ] || return 0
	rewrite "$1/go.sum" "\#^${root}[/ ]#d"
	for module in $(siblings "$1" | cut -d ' ' -f 1); do
		go -C "$1" mod download "$module@$(version_of "$(dir_of "$module")")"
	done
}

# make_commit adds the release commit to the current branch, with its tags.
#
# A go.sum holds the checksums of the module's siblings, so they must be final and
# fetchable first. Each module therefore gets a provisional tag, in dependency order.
# A checksum covers only the module's own files, and so stays valid when the tag
# moves to the finished commit.
make_commit() {
	local dir file
	update_changelog
	# Once a final version exists, new users should not install a release candidate.
	if [[ $stable != *-rc.* ]] || [ -z "$(final_versions .)" ]; then
		update_install_lines
	fi
	git commit -qam "all: release $stable and $beta" -m "Every module requires its siblings at these versions."

	for dir in "${released[@]}"; do
		require_siblings "$dir"
		record_checksums "$dir"
		git commit -qa --amend --no-edit
		git push -q "$tmp/remote.git" "HEAD:refs/tags/$(tag_of "$dir")"
	done
	# The unreleased modules replace their siblings, but must not list older versions.
	for file in $(git grep -l "$root.* => " '*/go.mod'); do
		require_siblings "${file%/go.mod}"
	done
	git commit -qa --amend --no-edit
	git push -q --force "$tmp/remote.git" "${tags[@]/#/HEAD:refs/tags/}"
}

# verify checks the requirements and checksums against the final tags, because a
# published version cannot be corrected.
verify() {
	local dir module required version
	export GOMODCACHE=$tmp/verified # without the provisional versions
	for dir in "${released[@]}"; do
		while read -r module required; do
			version=$(version_of "$(dir_of "$module")")
			[ "$required" = "$version" ] || fail "$dir/go.mod requires $module $required, want $version"
			go -C "$dir" mod download "$module@$version"
		done < <(siblings "$dir")
	done
	git diff --quiet HEAD || fail "a go.sum is incomplete"
}

# warn_of_origin warns if the push would not publish the versions. That is no error, because
# origin may be mirrored to the public repository.
warn_of_origin() {
	local url origin="not set"
	if url=$(git remote get-url --push origin 2>/dev/null); then
		origin=$(repository_path "$url")
	fi
	[ "$origin" != "$root" ] || return 0
	cat >&2 <<-END
		release.sh: warning: origin is $origin, but the module path is $root.
		Nobody can fetch $stable and $beta until they are in a public repository at https://$root.
		Before you push, read docs/internals/releasing.md#before-the-first-release.
	END
}

# check_version DIR fails unless the new version of a module follows all of its final ones.
check_version() {
	local version latest highest
	version=$(version_of "$1")
	latest=$(final_versions "$1" | tail -n 1)
	[ "${version%-rc.*}" != "$latest" ] || fail "$latest is already released"

	# An earlier version would get the code of main, and the pages would then install it.
	highest=$(printf '%s\n' "$latest" "${version%-rc.*}" | sort -V | tail -n 1)
	[ "$highest" != "$latest" ] || fail "$version precedes the latest release, $latest"
	[ -z "$(git tag --list "$(tag_of "$1")")" ] || fail "the tag $(tag_of "$1") exists"
}

stable=${1-} beta=${2-}
number='(0|[1-9][0-9]*)'
rest="$number\.$number(-rc\.$number)?"
# From v2 on, Go requires the major version in the module path.
[[ $# = 2 && $stable =~ ^v1\.$rest$ && $beta =~ ^v0\.$rest$ ]] ||
	fail "invalid versions '$*': want v1.N.N and v0.N.N, each optionally followed by -rc.N"
# A final version would otherwise require a candidate.
[[ $stable = *-rc.* && $beta = *-rc.* || "$stable $beta" != *-rc.* ]] ||
	fail "got $stable and $beta, want two release candidates or two final versions"
[ "$(git branch --show-current)" = main ] || fail "the current branch is not main"
git diff --quiet HEAD || fail "the working tree has uncommitted changes"
tags=()
for dir in "${released[@]}"; do
	check_version "$dir"
	tags+=("$(tag_of "$dir")")
done

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
(
	# A clone does not inherit an identity that is configured for this repository alone.
	identity=$(git var GIT_COMMITTER_IDENT)
	email=${identity#*<}
	use_local_remote "$tmp/remote.git"
	git clone -q -c user.name="${identity%% <*}" -c user.email="${email%%>*}" "$tmp/remote.git" "$tmp/tree"
	cd "$tmp/tree"
	scripts/pin.sh
	use_temporary_cache "$tmp/modules"
	make_commit
	verify
) >&2

git fetch -q --no-tags "$tmp/tree" main
git merge -q --ff-only FETCH_HEAD
# One transaction creates all the tags, or none.
printf 'create refs/tags/%s HEAD\n' "${tags[@]}" | git update-ref --stdin
warn_of_origin
echo "git push --atomic origin main ${tags[*]}"
