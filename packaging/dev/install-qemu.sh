#!/bin/bash
# Usage: install-qemu.sh DIR
#
# Unpacks the statically linked s390x emulator of Debian 13 below DIR unless it is there already, and prints its path.
# The emulator of Debian 12 garbles the netlink messages of recent kernels, so a Go program cannot look up a network
# interface under it.
set -u -o pipefail
suite=trixie
prefix=$(realpath -m "$1")/qemu-$suite

install_qemu() {
	local archive apt=(apt-get -q -o Dir::Etc::sourcelist="$prefix/apt/sources.list" -o Dir::Etc::sourceparts=-
		-o Dir::State::lists="$prefix/apt" -o Dir::State::status=/dev/null -o Dir::Cache="$prefix/apt"
		-o Acquire::Languages=none -o APT::Get::List-Cleanup=false)
	archive=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 'Component: main' | sed -n 1p) &&
		rm -rf "$prefix" && mkdir -p "$prefix/apt/partial" && cd "$prefix/apt" || return
	echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $archive $suite main" >sources.list
	"${apt[@]}" update && "${apt[@]}" download qemu-user &&
		dpkg-deb --fsys-tarfile qemu-user_*.deb | tar -x -C "$prefix" ./usr/bin/qemu-s390x && rm -r "$prefix/apt"
}

mkdir -p "$1" && exec 9>"$prefix.lock" && flock 9 || exit
if [ ! -e "$prefix/installed" ]; then
	echo "Installing qemu-s390x privately, in $prefix." >&2
	if ! (install_qemu) >"$prefix.log" 2>&1 </dev/null; then
		echo "The installation failed, so the big-endian tests need a qemu-s390x of your own. Its log is $prefix.log." >&2
		exit 1
	fi
	touch "$prefix/installed"
fi
echo "$prefix/usr/bin/qemu-s390x"
