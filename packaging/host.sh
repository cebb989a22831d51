#!/bin/sh
# Checks one requirement of a make target, and says in one sentence what is missing.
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
	[ "$os" = Linux ] || die "picket: need Linux, found $os; netlink, namespaces and ARP are the kernel's (use a virtual machine)"
	;;

go)
	want=1.26
	where="install from Debian backports or go.dev"
	have go || die "go: need Go $want, found none; $where"
	# The toolchain that is really there: Go would otherwise try to fetch the one of go.mod.
	found=$(GOTOOLCHAIN=local GOFLAGS= go env GOVERSION 2>/dev/null) || found="one that does not run"
	v=${found#go}
	major=${v%%.*}
	minor=${v#*.}
	minor=${minor%%[!0-9]*}
	case "$major.$minor" in
	[0-9]*.[0-9]*) ;;
	devel*) exit 0 ;; # a Go built from source knows what it does
	*) die "go: need Go $want, found $found; $where" ;;
	esac
	[ "$major" -gt 1 ] || [ "$minor" -ge "${want#1.}" ] || die "go: need Go $want, found $found; $where"
	;;

namespaces)
	missing=
	for t in unshare:util-linux ip:iproute2 nft:nftables; do
		have "${t%:*}" || missing="$missing ${t#*:}"
	done
	[ -z "$missing" ] || die "lab: missing$missing; install: apt-get install$missing"
	if [ "$(id -u)" = 0 ]; then
		err=$(unshare --net --mount --pid --uts --fork true 2>&1) ||
			die "lab: root may not make namespaces here (${err#unshare: }); in a container, run it with --privileged"
	else
		err=$(unshare --user --map-root-user --net --mount --pid --uts --fork true 2>&1) ||
			die "lab: this user may not make namespaces (${err#unshare: }); run as root, or allow it: sysctl -w kernel.unprivileged_userns_clone=1 (Debian before 11), kernel.apparmor_restrict_unprivileged_userns=0 (Ubuntu)"
	fi
	;;

*)
	die "usage: host.sh go|linux|namespaces"
	;;
esac
