#!/bin/sh
# Installs picket with apt, dnf or zypper from @URL@/
#
#   sh install.sh            Install the latest release.
#   sh install.sh VERSION    Install a specific release, for example to match the cluster that this machine will join.
#
# The script adds the package repository and its signing key, which is included below. The package manager accepts only
# content that this key has signed. No service is started. The signature of this script is in install.sh.asc.
set -eu

url='@URL@'
fingerprint='@FINGERPRINT@'

key() {
	cat <<'EOF'
@KEY@
EOF
}

die() {
	echo "picket: $*" >&2
	exit 1
}

# put writes standard input to a file, and saves the previous version for undo.
put() {
	mkdir -p "${1%/*}"
	[ ! -e "$1" ] || cp -p "$1" "$kept"
	written="$written $1"
	cat >"$1"
}

# undo removes the new repository, because an unusable one would cause errors in every later update of this machine.
undo() {
	for file in $written; do
		rm -f "$file"
		[ ! -e "$kept/${file##*/}" ] || cp -p "$kept/${file##*/}" "$file"
	done
	rm -rf "$kept"
}

by_apt() {
	sources=/etc/apt/sources.list.d/picket.sources
	put /etc/apt/keyrings/picket.asc <<-EOF
		$(key)
	EOF
	put $sources <<-EOF
		Types: deb
		URIs: $url/deb
		Suites: stable
		Components: main
		Signed-By: /etc/apt/keyrings/picket.asc
	EOF
	# Update only this repository, so that an error in another one does not stop the installation.
	apt-get update -o Dir::Etc::SourceList=$sources -o Dir::Etc::SourceParts=- -o APT::Get::List-Cleanup=false \
		-o APT::Update::Error-Mode=any ||
		die "apt cannot use the repository $url/deb, so nothing was installed. Check that it is reachable (HTTPS requires the ca-certificates package) and signed by $fingerprint"
	apt-get install -y -o DPkg::Lock::Timeout=120 "picket${1:+=$1}" </dev/null ||
		die "apt failed to install picket${1:+ $1}; see the errors above. The available releases are listed at $url/"
}

# put_rpm_repository writes the key, and the definition of the repository into the given directory.
put_rpm_repository() {
	put /etc/pki/rpm-gpg/RPM-GPG-KEY-picket <<-EOF
		$(key)
	EOF
	put "$1/picket.repo" <<-EOF
		[picket]
		name=picket
		baseurl=$url/rpm
		gpgcheck=1
		repo_gpgcheck=1
		gpgkey=file:///etc/pki/rpm-gpg/RPM-GPG-KEY-picket
	EOF
}

by_dnf() {
	put_rpm_repository /etc/yum.repos.d
	dnf -y --repo picket --refresh --setopt picket.skip_if_unavailable=0 makecache </dev/null ||
		die "dnf cannot use the repository $url/rpm, so nothing was installed. Check that it is reachable and signed by $fingerprint"
	dnf -y --best install "picket${1:+-$1}" </dev/null ||
		die "dnf failed to install picket${1:+ $1}; see the errors above. The available releases are listed at $url/"
}

by_zypper() {
	put_rpm_repository /etc/zypp/repos.d
	printf 'pkg_gpgcheck=1\nautorefresh=1\n' >>/etc/zypp/repos.d/picket.repo
	# Unlike --gpg-auto-import-keys, this trusts no key that the server offers.
	rpm --import /etc/pki/rpm-gpg/RPM-GPG-KEY-picket
	zypper --non-interactive refresh --force picket </dev/null ||
		die "zypper cannot use the repository $url/rpm, so nothing was installed. Check that it is reachable and signed by $fingerprint"
	zypper --non-interactive install --repo picket ${1:+--oldpackage} "picket${1:+=$1}" </dev/null ||
		die "zypper failed to install picket${1:+ $1}; see the errors above. The available releases are listed at $url/"
}

main() {
	case "$#:${1:-}" in
	0: | 1:[0-9]*.*.*) ;;
	*) die "usage: sh install.sh [VERSION], for example: sh install.sh 1.2.3" ;;
	esac
	[ "$(id -u)" = 0 ] || die "installing packages requires root; run: sudo sh install.sh${1:+ $1}"
	case $(uname -sm) in
	'Linux x86_64' | 'Linux aarch64') ;;
	'Linux ppc64le' | 'Linux s390x') echo "picket: the packages for $(uname -m) have not been tested on such a machine" >&2 ;;
	*) die "packages are available only for Linux on x86_64, aarch64, ppc64le and s390x, but this system is $(uname -sm)" ;;
	esac
	umask 022
	written=
	kept=$(mktemp -d)
	trap undo EXIT
	trap 'exit 130' HUP INT TERM
	if [ -e /etc/debian_version ]; then
		by_apt "$@"
	elif [ -d /etc/zypp/repos.d ] && command -v zypper >/dev/null; then
		by_zypper "$@"
	elif command -v dnf >/dev/null; then
		by_dnf "$@"
	else
		die "this machine does not use apt, dnf or zypper; download a package or the source from $url/"
	fi
	written=
	echo "picket is installed, and the package manager will upgrade it like any other package. Next, run: picket status"
}

# The braces prevent a truncated download from running anything.
{ main "$@"; }
