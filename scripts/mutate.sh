#!/usr/bin/env bash
# mutate.sh PACKAGE...: how many small changes of a package its own tests notice.
#
#   scripts/mutate.sh ./vectorclock ./transport/wire
#
# It changes one operator at a time (gremlins), runs the package's tests, and prints each
# change that no test noticed, with its line, and the counts. A change that does not compile,
# or after which a test does not end, is neither noticed nor missed: the one is not viable, the
# other timed out. It exits with 1 if fewer than nine of ten of the rest are noticed.
# Tests in other packages, such as fuzz/, do not count.
set -euo pipefail
cd "$(dirname "$0")/.."
[ $# -gt 0 ] || { sed -n '2,10s/^# \{0,1\}//p' "$0" >&2 && exit 2; }

work=$(mktemp -d)
planted=
trap 'rm -rf "$work" $planted' EXIT
mkdir "$work/bin"
GOWORK=off GOBIN=$work/bin go install github.com/go-gremlins/gremlins/cmd/gremlins@v0.6.0

# gremlins takes a change that does not compile for one that was noticed, as go test exits
# with 1 for both. This stands between them, leaves long tests out, and stops at the first that
# fails. A change can also make a program go on for ever or take all memory: both end at a
# limit, that of time being some times what the tests need. Tests in a package of their own take
# longest to compile: they do without inlining. And the coverage of Go lacks the
# conditions of switch cases, which gremlins would pass over: all lines count as covered.
go=$(command -v go)
cat >"$work/bin/go" <<EOF
#!/usr/bin/env bash
[ "\$1" = test ] || exec "$go" "\$@"
ulimit -v 12000000 -t 20
"$go" test -toolexec "$work/bin/tool" -failfast -short -vet=off -ldflags=-w -count=1 "\${@:2}" >"$work/out.\$\$" 2>&1
code=\$?
for arg; do
	[ "\$was" != -coverprofile ] || sed -n 's/:.*/:1.1,99999.1 1 1/p' "\$arg" | sed 1d | sort -u >>"\$arg"
	was=\$arg
done
[ "\$code" = 0 ] || ! grep -qE '\[(build|setup) failed\]' "$work/out.\$\$" || code=2
if grep -q '^signal: killed' "$work/out.\$\$"; then
	echo >>"$work/endless"
	code=2
fi
cat "$work/out.\$\$"
rm "$work/out.\$\$"
exit \$code
EOF
cat >"$work/bin/tool" <<'EOF'
#!/usr/bin/env bash
case "$*" in
*/compile\ *' -p '*_test\ *) exec "$1" -l "${@:2}" ;;
esac
exec "$@"
EOF
chmod +x "$work/bin/go" "$work/bin/tool"

# modfile writes a go.mod for gremlins' copy of a module, with the siblings taken from the working tree.
modfile() {
	cp "$1/go.mod" "$work/mod.mod"
	cp "$1/go.sum" "$work/mod.sum"
	go list -m -f '{{.Path}} {{.Dir}}' | while read -r path dir; do
		[ "$dir" = "$1" ] || go mod edit -replace "$path=$dir" "$work/mod.mod"
	done
}

# unleash MODULE PACKAGE changes a package of a module, and prints what gremlins says.
unleash() {
	modfile "$1"
	: >"$work/endless"
	(
		cd "$1"
		export GOWORK=off GOFLAGS=-modfile=$work/mod.mod PATH=$work/bin:$PATH TMPDIR=$work
		go test -cover "$2" >/dev/null # gremlins derives its patience from a run that need not compile
		gremlins unleash --timeout-coefficient 30 --workers "${WORKERS:-2}" --output-statuses lt "$2"
	) | while IFS= read -r line; do
		if [[ $line =~ ^Timed\ out:\ ([0-9]+),\ Not\ viable:\ ([0-9]+)(.*) ]]; then
			endless=$(wc -l <"$work/endless") # gremlins was told that these are not viable
			line="Timed out: $((BASH_REMATCH[1] + endless)), Not viable: $((BASH_REMATCH[2] - endless))${BASH_REMATCH[3]}"
		fi
		printf '%s\n' "$line"
	done
}

# A change that no test can notice must be reported as such, or nothing that follows is true.
canary() {
	local dir=$1/internal/mutatecanary
	planted+=" $dir"
	mkdir -p "$dir"
	printf 'package mutatecanary\n\nfunc most(a, b int) int {\n\tif a > b {\n\t\treturn a\n\t}\n\treturn b\n}\n' >"$dir/most.go"
	printf 'package mutatecanary\n\nimport "testing"\n\nfunc TestMost(t *testing.T) {\n\tif most(2, 1) != 2 || most(1, 2) != 2 {\n\t\tt.Fail()\n\t}\n}\n' >"$dir/most_test.go"
	unleash "$1" ./internal/mutatecanary >"$work/canary" || true
	rm -r "$dir"
	grep -q '^Killed: 1, Lived: 1,' "$work/canary" || { cat "$work/canary" && return 1; }
}

declare -A sound
code=0
for package in "$@"; do
	module=$(go list -f '{{.Module.Dir}}' "$package")
	dir=$(go list -f '{{.Dir}}' "$package")
	[ -n "${sound[$module]-}" ] || canary "$module"
	sound[$module]=yes
	echo "== $package"
	unleash "$module" ".${dir#"$module"}" | tee "$work/said"
	if ! awk -F '[:,]' '/^Killed:/ { ok = $2 > 0 && $2 >= 9 * ($4 + $6) } END { exit !ok }' "$work/said"; then
		echo "$package: fewer than nine of ten changes are noticed: write tests for those that lived" >&2
		code=1
	fi
done
exit $code
