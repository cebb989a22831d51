#!/bin/bash
# Usage: install-moto.sh DIR
#
# Installs moto, the AWS emulator for the test of docs/how-to/floating-ip.md, below DIR unless it is there already, and
# prints the path of the Python interpreter that has it. Debian does not package moto, so it comes from conda-forge if
# micromamba is installed, and otherwise from PyPI.
set -u
version=5.1.22
prefix=$1/moto-$version

install_moto() {
	rm -rf "$prefix"
	if command -v micromamba >/dev/null; then
		micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "moto=$version" 'python=3.12'
	else
		python3 -m venv "$prefix" && "$prefix/bin/pip" install --quiet "moto[ec2]==$version" flask flask-cors
	fi
}

mkdir -p "$1" && exec 9>"$prefix.lock" && flock 9 || exit
if [ ! -e "$prefix/installed" ]; then
	echo "Installing moto $version privately, in $prefix." >&2
	if ! install_moto >"$prefix.log" 2>&1 </dev/null; then
		echo "The installation failed, so the test of the floating IP recipe cannot run. Its log is $prefix.log." >&2
		exit 1
	fi
	touch "$prefix/installed"
fi
echo "$prefix/bin/python"
