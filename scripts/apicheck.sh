#!/usr/bin/env bash
# Compares the working tree with every release. Exits 1 if the exported Go API
# has an incompatible change, or if a subcommand or a flag is no longer listed
# in the help of clusterluck or ringbench.
set -euo pipefail
shopt -s inherit_errexit 2>/dev/null || true # bash 4.4 and later
cd "$(dirname "$0")/.."
. scripts/released.sh
export LC_ALL=C

# libraries TREE prints the top-level directories that contain public packages.
libraries() {
	local patterns=(./... ./transport/... ./membership/...)
	[ ! -d "$1/observe" ] || patterns+=(./observe/...)
	go -C "$1" list -f '{{if ne .Name "main"}}{{.ImportPath}}{{end}}' "${patterns[@]}" |
		grep -Ev '/internal(/|$)' | cut -d/ -f4 | sort -u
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
commands . "$tmp/new.usage"
status=0
for release in $releases; do
	dirs=$(libraries "$tmp/$release")
	: >"$tmp/breaks"
	for dir in $dirs; do
		(cd "$tmp/$release" && "$tmp/apidiff" -m -w "$tmp/old.api" "$module/$dir")
		[ -f "$tmp/new.$dir.api" ] || "$tmp/apidiff" -m -w "$tmp/new.$dir.api" "$module/$dir"
		"$tmp/apidiff" -m -incompatible "$tmp/old.api" "$tmp/new.$dir.api" >"$tmp/diff" 2>"$tmp/log" ||
			die "apidiff: $(cat "$tmp/log")"
		sed -n "s/^- /$dir: /p" "$tmp/diff" >>"$tmp/breaks"
	done
	commands "$tmp/$release" "$tmp/old.usage"
	comm -23 "$tmp/old.usage" "$tmp/new.usage" | sed 's/$/: removed/' >>"$tmp/breaks"
	if [ -s "$tmp/breaks" ]; then
		echo "apicheck.sh: incompatible with ${release:0:7}:" >&2
		cat "$tmp/breaks" >&2
		status=1
	else
		echo "compatible with ${release:0:7}: ${dirs//$'\n'/, } and $(grep -c . "$tmp/old.usage") subcommands and flags"
	fi
done
exit $status
