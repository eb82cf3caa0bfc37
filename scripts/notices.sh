#!/bin/sh
# Prints the license notices of the Go standard library and of the other modules that
# the given packages link for GOOS and GOARCH. It fails if a module has no license file.
#
#   scripts/notices.sh ./cmd/clusterluck >THIRD_PARTY_NOTICES
#
# It needs only go and the shell's builtins, so that it runs in any image that has Go.
set -eu

# Each line is MODULE|ROOT|PATH, where PATH is a package's directory or a file that it embeds.
module='{{.Module.Path}}@{{.Module.Version}}|{{.Module.Dir}}'
paths=$(CGO_ENABLED=0 go list -deps -f "{{if .Standard}}$(go env GOVERSION)|$(go env GOROOT)|{{.Dir}}
{{- else if not .Module.Main}}$module|{{.Dir}}{{range \$file := .EmbedFiles}}
{{with \$}}$module|{{.Dir}}/{{\$file}}{{end}}{{end}}{{end}}" "$@")

# The MPL requires a binary's recipients to be told where the source is.
case $paths in *github.com/go-sql-driver/mysql@*)
	echo 'This software links github.com/go-sql-driver/mysql, unmodified, under the Mozilla Public License 2.0.'
	echo 'Its source is at https://github.com/go-sql-driver/mysql, under the version given below.'
	echo
	;;
esac

# notices prints the notices in $dir, and succeeds if one of them is a license.
notices() {
	status=1
	for file in "$dir"/* "$dir"/licenses/*; do
		[ -f "$file" ] || continue
		case ${file#"$dir"/} in
		*.go) continue ;;
		[Ll][Ii][Cc][Ee][Nn][CcSs][Ee]* | UNLICENSE* | COPYING*) status=0 ;;
		NOTICE* | PATENTS* | COPYRIGHT* | OFL*) ;;
		*) continue ;;
		esac
		printf '==== %s%s ====\n\n' "$module" "${file#"$root"}"
		while IFS= read -r line || [ -n "$line" ]; do printf '%s\n' "$line"; done <"$file"
		echo
	done
	return $status
}

# Code and fonts that a module copied from elsewhere have their licenses in subdirectories,
# so visit every directory from each path up to its module's root.
seen='|'
while IFS='|' read -r module root dir; do
	while [ "${#dir}" -ge "${#root}" ] && [ -n "$dir" ]; do
		case $seen in *"|$dir|"*) break ;; esac
		seen="$seen$dir|"
		if ! notices && [ "$dir" = "$root" ]; then
			echo "notices.sh: $module has no license file in $root" >&2
			exit 1
		fi
		dir=${dir%[/\\]*}
	done
done <<END
$paths
END
