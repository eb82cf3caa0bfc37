#!/usr/bin/env bash
# Compares the working tree with every release. Exits 1 if the exported Go API
# has an incompatible change, or if a subcommand or a flag is no longer listed
# in the help of clusterluck or ringbench.
#
# The API includes the root module's internal packages that a release's commands
# import: "go get -tool" builds a command with its user's version of the root.
# Those that its tests import must keep their paths: a user's "go mod tidy" loads them.
set -euo pipefail
shopt -s inherit_errexit 2>/dev/null || true # bash 4.4 and later
cd "$(dirname "$0")/.."
. scripts/modules.sh
. scripts/released.sh
export LC_ALL=C

# libraries TREE prints the top-level directories that contain public packages.
libraries() {
	local patterns=(./... ./transport/... ./membership/...)
	[ ! -d "$1/observe" ] || patterns+=(./observe/...)
	go -C "$1" list -f '{{if ne .Name "main"}}{{.ImportPath}}{{end}}' "${patterns[@]}" |
		grep -Ev '/internal(/|$)' | cut -d/ -f4 | sort -u
}

# internals TREE prints the root module's internal packages that the commands import.
internals() {
	go -C "$1" list -f '{{join .Imports "\n"}}' ./cmd/clusterluck/... ./cmd/ringbench/... |
		sed -n "s|^$module/internal/|internal/|p" | sort -u
}

# lost_paths TREE prints the root module's internal packages that TREE's other released modules
# import, and that no longer exist. Like "go mod tidy", it includes tests and ignores build tags.
lost_paths() {
	local dir
	for dir in "${released[@]:1}"; do
		[ ! -d "$1/$dir" ] || find "$1/$dir" -name '*.go' -exec sed -n "s|.*\"$module/\(internal/[^\"]*\)\"\$|\1|p" {} +
	done | sort -u | while read -r dir; do
		compgen -G "$dir/*.go" >/dev/null || echo "$dir: removed, which breaks go mod tidy"
	done
}

# compare TREE DIR FLAG prints the incompatible changes in DIR since TREE. FLAG tells apidiff
# what to compare: -m for all public packages below DIR, or -allow-internal for DIR itself.
compare() {
	local tree=$1 dir=$2 flag=$3 new=$tmp/new.${2//\//.}.api
	if [ ! -d "$dir" ]; then
		echo "$dir: removed"
		return
	fi
	(cd "$tree" && "$tmp/apidiff" "$flag" -w "$tmp/old.api" "$module/$dir")
	[ -f "$new" ] || "$tmp/apidiff" "$flag" -w "$new" "$module/$dir"
	"$tmp/apidiff" "$flag" -incompatible "$tmp/old.api" "$new" >"$tmp/diff" 2>"$tmp/log" ||
		die "apidiff: $(cat "$tmp/log")"
	sed -n "s|^- |$dir: |p" "$tmp/diff"
}

# literals TREE prints the changes since TREE that break struct literals without field
# names, except those in scripts/added-fields.
literals() {
	awk '!/^#/ { for (i = 2; i <= NF; i++) print $1 "." $i ": added" }' scripts/added-fields | sort >"$tmp/accepted"
	"$tmp/unkeyed" "$1" . | sort | comm -23 - "$tmp/accepted" |
		sed 's|$|, which breaks literals without field names; see scripts/added-fields|'
}

# usage PROGRAM [SUBCOMMAND...] prints a line for the command and for each of its
# flags, then does the same for its subcommands.
usage() {
	local program=$1 name sub subs
	shift
	name="${program##*/}${*:+ $*}"
	echo "$name"
	"$program" "$@" --help | sed -nE "/^(Global )?Flags:/,/^\$/ {
		s/^  (-.), (--[a-z0-9-]+).*/$name \1,$name \2/p
		s/^      (--[a-z0-9-]+).*/$name \1/p
	}" | tr , '\n'
	# The shell completions of "help" are the names of the subcommands.
	subs=$("$program" __complete help "$@" '' 2>/dev/null | awk '!/^:/ { print $1 }') ||
		die "cannot list the subcommands of $name"
	for sub in $subs; do usage "$program" "$@" "$sub"; done
}

# commands TREE OUTPUT writes the usage of both commands to a file.
commands() {
	local program
	for program in clusterluck ringbench; do
		build "$1" $program "$tmp/$program"
		XDG_CONFIG_HOME=$tmp/config usage "$tmp/$program"
	done | sort -u >"$2"
	grep -q '^clusterluck serve --id$' "$2" && grep -q '^ringbench run -o$' "$2" ||
		die "the help in $1 does not list clusterluck serve --id and ringbench run -o"
}

GOWORK=off go -C tools build -o "$tmp/apidiff" golang.org/x/exp/cmd/apidiff
go build -o "$tmp/unkeyed" ./internal/tidy/unkeyed
commands . "$tmp/new.usage"
status=0
for release in $releases; do
	dirs=$(libraries "$tmp/$release")
	shared=$(internals "$tmp/$release")
	{
		for dir in $dirs; do compare "$tmp/$release" "$dir" -m; done
		for dir in $shared; do compare "$tmp/$release" "$dir" -allow-internal; done
		lost_paths "$tmp/$release"
		literals "$tmp/$release"
	} >"$tmp/breaks"
	commands "$tmp/$release" "$tmp/old.usage"
	comm -23 "$tmp/old.usage" "$tmp/new.usage" | sed 's/$/: removed/' >>"$tmp/breaks"
	if [ -s "$tmp/breaks" ]; then
		echo "apicheck.sh: incompatible with ${release:0:7}:" >&2
		cat "$tmp/breaks" >&2
		status=1
	else
		echo "compatible with ${release:0:7}: ${dirs//$'\n'/, }, $(grep -c . <<<"$shared" || true) internal packages, and $(grep -c . "$tmp/old.usage") subcommands and flags"
	fi
done
exit $status
