#!/bin/sh
# Checks one requirement of a make target, and reports what is missing.
#
#   host.sh go           Go is installed and is new enough for go.mod.
#   host.sh linux        The kernel is Linux.
#   host.sh namespaces   This user may create namespaces, and the programs that a lab needs are installed.
set -u

die() { echo "$*" >&2; exit 1; }
have() { command -v "$1" >/dev/null 2>&1; }

case "${1:-}" in
linux)
	os=$(uname -s)
	[ "$os" = Linux ] || die "picket requires Linux, but this system is $os; use a Linux virtual machine"
	;;

go)
	want=1.26
	where="install it from go.dev or Debian backports"
	have go || die "picket requires Go $want, but Go is not installed; $where"
	# Check the installed toolchain. Without GOTOOLCHAIN=local, Go would try to download the version in go.mod.
	found=$(GOTOOLCHAIN=local GOFLAGS= go env GOVERSION 2>/dev/null) || found="a go command that does not run"
	v=${found#go}
	major=${v%%.*}
	minor=${v#*.}
	minor=${minor%%[!0-9]*}
	case "$major.$minor" in
	[0-9]*.[0-9]*) ;;
	devel*) exit 0 ;; # development builds of Go have no version number to compare
	*) die "picket requires Go $want, but found $found; $where" ;;
	esac
	[ "$major" -gt 1 ] || [ "$minor" -ge "${want#1.}" ] || die "picket requires Go $want, but found $found; $where"
	;;

namespaces)
	missing=
	for t in unshare:util-linux ip:iproute2 nft:nftables; do
		have "${t%:*}" || missing="$missing ${t#*:}"
	done
	[ -z "$missing" ] || die "lab: required packages are missing; run: apt-get install$missing"
	if [ "$(id -u)" = 0 ]; then
		err=$(unshare --net --mount --pid --uts --fork true 2>&1) ||
			die "lab: root cannot create namespaces here (${err#unshare: }); if this is a container, start it with --privileged"
	else
		err=$(unshare --user --map-root-user --net --mount --pid --uts --fork true 2>&1) ||
			die "lab: this user cannot create namespaces (${err#unshare: }); run as root, or allow them with sysctl -w kernel.unprivileged_userns_clone=1 (Debian before 11) or sysctl -w kernel.apparmor_restrict_unprivileged_userns=0 (Ubuntu)"
	fi
	;;

*)
	die "usage: host.sh go|linux|namespaces"
	;;
esac
