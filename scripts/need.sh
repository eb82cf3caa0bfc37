# shellcheck shell=bash
# Shared by .ci/run and the scripts that need a program other than Go.

# need COMMAND PACKAGE installs a Debian package unless the command exists.
need() {
	command -v "$1" >/dev/null && return
	if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
		echo "$1 is missing: install the Debian package $2" >&2
		return 1
	fi
	apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$2" >/dev/null
}
