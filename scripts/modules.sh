# shellcheck shell=bash
# Shared by the scripts that pin, release and install the modules. Source it in
# the root of the repository.

root=$(sed -n 's/^module //p' go.mod)

# The released modules, by directory, each after the siblings that it requires.
released=(. transport membership membership/replicated/boltstore membership/replicated/pebblestore observe cmd/ringbench cmd/clusterluck)

# is_stable DIR succeeds if the module in DIR is released as v1. The others are released as v0.
is_stable() { [[ $1 = . || $1 = cmd/ringbench ]]; }

# dir_of MODULE prints the directory of a module of this project.
dir_of() {
	local dir=${1#"$root"}
	dir=${dir#/}
	echo "${dir:-.}"
}

# version_of DIR prints the version of a module in the release of the versions $stable and $beta.
version_of() {
	if is_stable "$1"; then echo "$stable"; else echo "$beta"; fi
}

# tag_prefix DIR prints the text that precedes the version in the tags of a module.
tag_prefix() { [ "$1" = . ] || echo "$1/"; }

# use_local_remote DIR copies HEAD and the tags to a new bare repository in DIR,
# and makes the go command fetch this project's modules from there.
use_local_remote() {
	git init -q --bare -b main "$1"
	git -C "$1" fetch -q --update-shallow "$PWD" HEAD:refs/heads/main 'refs/tags/*:refs/tags/*'
	export GIT_CONFIG_COUNT=2 GOPRIVATE=$root GOWORK=off
	export GIT_CONFIG_KEY_0="url.file://$1.insteadOf" GIT_CONFIG_VALUE_0="https://$root"
	export GIT_CONFIG_KEY_1=protocol.file.allow GIT_CONFIG_VALUE_1=always
}

# use_temporary_cache DIR makes the go command keep modules in DIR, so that an
# unpublished version stays out of the real cache. That cache still supplies the
# modules of other projects.
use_temporary_cache() {
	GOPROXY="file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)"
	GOFLAGS="$(go env GOFLAGS) -modcacherw"
	export GOPROXY GOFLAGS GOMODCACHE=$1
}

# siblings DIR prints each module of this project that DIR/go.mod requires, with its version.
siblings() {
	awk -v root="$root" '$1 == "require" { $0 = $2 " " $3 } index($1, root) == 1 && $2 ~ /^v/ { print $1, $2 }' "$1/go.mod"
}

# final_versions DIR prints the tagged versions of a module that are not release candidates, oldest first.
final_versions() {
	git tag --list --sort=version:refname "$(tag_prefix "$1")v[0-9]*" | sed -e 's|.*/||' -e /-/d
}

# described_version DIR prints a module's version at HEAD: its nearest tag, or else the commit.
described_version() {
	git describe --tags --match "$(tag_prefix "$1")v*" --always --dirty | sed 's|.*/||'
}

# repository_path URL prints the host and the path of a git URL, in the form of a module path.
repository_path() {
	case $1 in
	*://*) sed -E 's#^[^/]*://([^/]*@)?([^/:]*)(:[0-9]*)?#\2#' <<<"$1" ;;
	*) sed -E 's#^([^/]*@)?([^/:]+):/?#\2/#' <<<"$1" ;; # as in git@host:path
	esac | sed -E 's#(\.git)?/*$##'
}

# replace_path OLD NEW replaces a module path in the files that standard input lists. It skips
# generated protobuf code, whose descriptor holds the path together with its length.
replace_path() {
	sed '/\.pb\.go$/d' | tr '\n' '\0' | OLD=$1 NEW=$2 xargs -0 perl -pi -e 's/\Q$ENV{OLD}\E/$ENV{NEW}/g'
}
