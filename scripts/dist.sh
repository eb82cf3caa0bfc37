#!/usr/bin/env bash
# Writes an archive for each platform, and checksums.txt, to dist/.
#
#   PLATFORMS   the OS/ARCH pairs to build, separated by spaces or commas
#   VERSION     the version to stamp; by default each command's nearest tag, or the commit
#   DIST        another directory than dist
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/modules.sh

commands=(./cmd/clusterluck ./cmd/ringbench)
platforms=${PLATFORMS:-linux/amd64 linux/arm64 darwin/arm64 windows/amd64}
version=${VERSION:-$(described_version .)}
mkdir -p "${DIST:-dist}"
dist=$(cd "${DIST:-dist}" && pwd)
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# build DIR builds both commands for GOOS and GOARCH.
build() {
	local command stamp
	for command in "${commands[@]}"; do
		stamp=${VERSION:-$(described_version "${command#./}")}
		CGO_ENABLED=0 go build -trimpath -ldflags "-s -w -X $root/internal/buildinfo.version=$stamp" -o "$1/" "$command"
	done
}

mkdir -p "$tmp/common/completions"
cp LICENSE README.md cmd/ringbench/data/words.COPYRIGHT "$tmp/common" # ringbench embeds the word list
GOOS='' GOARCH='' build "$tmp/host"
for command in clusterluck ringbench; do
	for shell in bash zsh fish powershell; do
		"$tmp/host/$command" completion "$shell" >"$tmp/common/completions/$command.${shell/powershell/ps1}"
	done
done

for platform in ${platforms//,/ }; do
	os=${platform%/*} arch=${platform#*/} format=tar.gz
	[ "$os" != windows ] || format=zip
	cp -R "$tmp/common" "$tmp/$os-$arch"
	GOOS=$os GOARCH=$arch build "$tmp/$os-$arch"
	{
		# Freetype-Go offers a choice of two licenses, and this one requires a credit.
		printf 'ringbench is based in part on the work of the FreeType Team, used under the FreeType License.\n\n'
		GOOS=$os GOARCH=$arch scripts/notices.sh "${commands[@]}"
	} >"$tmp/$os-$arch/THIRD_PARTY_NOTICES"
	# git writes both formats with neutral owners, so neither tar nor zip is needed.
	(
		cd "$tmp/$os-$arch"
		git init -q
		git -c core.autocrlf=false add --force .
		git -c tar.umask=022 archive -o "$dist/clusterluck_${version}_${os}_$arch.$format" "$(git write-tree)"
	)
done

cd "$dist"
if command -v sha256sum >/dev/null; then sum=(sha256sum); else sum=(shasum -a 256); fi
"${sum[@]}" "clusterluck_${version}_"* | tee checksums.txt
