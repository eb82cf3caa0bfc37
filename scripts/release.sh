#!/usr/bin/env bash
# Adds a release commit to main, tags every released module at it, and prints the
# command that publishes both. It pushes nothing. See docs/internals/releasing.md.
#
#   scripts/release.sh v1.0.0-rc.1
#   scripts/release.sh v1.0.0
#
# The commit is prepared in a temporary clone, so a failure changes nothing here.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/modules.sh

fail() {
	echo "release.sh: $*" >&2
	exit 2
}

# tag_of DIR prints the tag that gives the module in DIR the new version.
tag_of() {
	local tag=$1/$version
	echo "${tag#./}"
}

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
	rewrite CHANGELOG.md "${heading%%:*}s/.*/## $version ($(date -u +%F))/"
}

# update_install_lines makes the pages install the new version.
update_install_lines() {
	local file line="(go (get|install) (-tool )?${root}[a-z/]*)@(main|v[0-9][-.0-9rc]*[0-9])"
	for file in $(git grep -lE "$line" -- '*.md' ':!CHANGELOG.md' ':!docs/appendix'); do
		rewrite "$file" "s#$line#\\1@$version#g"
	done
	rewrite README.md 's/^No version is tagged yet\. //'
}

# require_siblings DIR makes a module require each of its siblings at the new version.
require_siblings() {
	local module
	for module in $(siblings "$1" | cut -d ' ' -f 1); do
		go -C "$1" mod edit -require="$module@$version"
	done
}

# record_checksums DIR replaces the checksums of a module's siblings. With current pins,
# the siblings' code is unchanged, and so are the module's other dependencies.
record_checksums() {
	local module
	[ -n "$(siblings "$1")" ] || return 0
	rewrite "$1/go.sum" "\#^${root}[/ ]#d"
	for module in $(siblings "$1" | cut -d ' ' -f 1); do
		go -C "$1" mod download "$module@$version"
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
	if [[ $version != *-rc.* ]] || [ -z "$(final_versions)" ]; then
		update_install_lines
	fi
	git commit -qam "all: release $version" -m "Every module requires its siblings at this version."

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
	local dir module required
	export GOMODCACHE=$tmp/verified # without the provisional versions
	for dir in "${released[@]}"; do
		while read -r module required; do
			[ "$required" = "$version" ] || fail "$dir/go.mod requires $module $required, want $version"
			go -C "$dir" mod download "$module@$version"
		done < <(siblings "$dir")
	done
	git diff --quiet HEAD || fail "a go.sum is incomplete"
}

# warn_of_origin warns if the push would not publish the version. That is no error, because
# origin may be mirrored to the public repository.
warn_of_origin() {
	local url origin="not set"
	if url=$(git remote get-url --push origin 2>/dev/null); then
		origin=$(repository_path "$url")
	fi
	[ "$origin" != "$root" ] || return 0
	cat >&2 <<-END
		release.sh: warning: origin is $origin, but the module path is $root.
		Nobody can fetch $version until it is in a public repository at https://$root.
		Before you push, read docs/internals/releasing.md#before-the-first-release.
	END
}

version=${1-}
number='(0|[1-9][0-9]*)'
# From v2 on, Go requires the major version in the module path.
[[ $# = 1 && $version =~ ^v[01]\.$number\.$number(-rc\.$number)?$ ]] ||
	fail "invalid version '$*': want v0.N.N or v1.N.N, optionally followed by -rc.N"
[ "$(git branch --show-current)" = main ] || fail "the current branch is not main"
git diff --quiet HEAD || fail "the working tree has uncommitted changes"
if final_versions | grep -qxF "${version%-rc.*}"; then
	fail "${version%-rc.*} is already released"
fi
# An earlier version would get the code of main, and the pages would then install it.
latest=$(final_versions | tail -n 1)
highest=$(printf '%s\n' "$latest" "${version%-rc.*}" | sort -V | tail -n 1)
[ "$highest" != "$latest" ] || fail "$version precedes the latest release, $latest"
tags=()
for dir in "${released[@]}"; do
	tag=$(tag_of "$dir")
	[ -z "$(git tag --list "$tag")" ] || fail "the tag $tag exists"
	tags+=("$tag")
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
