#!/usr/bin/env bash
# Compares the working tree with the last release. Exits 1 if the exported Go API
# has an incompatible change, or if a subcommand or a flag is no longer listed
# in the help of clusterluck or ringbench.
#
# It accepts a removal that the changelog's section "Upgrading from RELEASE" names:
# as package.Name, as Type.Member, or as "serve --flag". Pages may name only commands that exist in full.
set -euo pipefail
shopt -s inherit_errexit 2>/dev/null || true # bash 4.4 and later
cd "$(dirname "$0")/.."
. scripts/released.sh
export LC_ALL=C

# libraries TREE prints the top-level directories that contain public packages.
libraries() {
	go -C "$1" list -f '{{if ne .Name "main"}}{{.ImportPath}}{{end}}' ./... ./transport/... ./membership/... ./observe/... |
		grep -Ev '/internal(/|$)' | cut -d/ -f4 | sort -u
}

# compare TREE DIR prints the incompatible changes of the public packages below DIR since TREE.
compare() {
	local tree=$1 dir=$2
	if [ ! -d "$dir" ]; then
		echo "$dir: removed"
		return
	fi
	(cd "$tree" && "$tmp/apidiff" -m -w "$tmp/old.api" "$module/$dir")
	"$tmp/apidiff" -m -w "$tmp/new.api" "$module/$dir"
	"$tmp/apidiff" -m -incompatible "$tmp/old.api" "$tmp/new.api" >"$tmp/diff" 2>"$tmp/log" ||
		die "apidiff: $(cat "$tmp/log")"
	sed -n "s|^- |$dir: |p" "$tmp/diff"
}

# unnamed copies its input, a list of changes, except the removals that the changelog names.
unnamed() {
	local change name
	awk -v title="Upgrading from ${release:0:8}" '/^## / { inside = substr($0, 4) == title } inside' CHANGELOG.md >"$tmp/steps"
	while read -r change; do
		# "membership: ./entity.(*Host[S]).Close: removed" has the name Host.Close, and "hashring: New: removed" hashring.New.
		name=$(sed -E 's/: removed$//; s/^(clusterluck|ringbench) ([a-z])/\2/; s/, method set of .*//; s/\[[^]]*\]//g; s/[(*)]//g; s/: /./; s|.*/||; s/.*\.([^.]+\.[^.]+)$/\1/' <<<"$change")
		[[ $change == *': removed' ]] && grep -qwF -e "$name" "$tmp/steps" || echo "$change"
	done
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
commands "$tmp/release" "$tmp/old.usage"
dirs=$(libraries "$tmp/release")
{
	for dir in $dirs; do compare "$tmp/release" "$dir"; done
	literals "$tmp/release"
	# The flags of a removed subcommand go with it.
	comm -23 "$tmp/old.usage" "$tmp/new.usage" | awk '!(gone && index($0, gone " -") == 1) { gone = $0; print $0 ": removed" }'
} >"$tmp/changes"
unnamed <"$tmp/changes" >"$tmp/breaks"
if [ -s "$tmp/breaks" ]; then
	echo "apicheck.sh: incompatible with ${release:0:8}, and not a removal that CHANGELOG.md names:" >&2
	cat "$tmp/breaks" >&2
	exit 1
fi
echo "compatible with ${release:0:8}: ${dirs//$'\n'/, }, and $(grep -c . "$tmp/old.usage") subcommands and flags; CHANGELOG.md names $(wc -l <"$tmp/changes") removals"
