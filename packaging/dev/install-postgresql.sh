#!/bin/bash
# Usage: install-postgresql.sh DIR
#
# Installs a recent PostgreSQL from conda-forge below DIR unless it is there already, and prints the installation
# prefix. The tests use it for features that the distribution's version may lack, such as failover slots, and as an
# installation that does not have Debian's directory layout.
set -u
version=18
prefix=$1/postgresql-$version

mkdir -p "$1" && exec 9>"$prefix.lock" && flock 9 || exit
if [ ! -e "$prefix/installed" ]; then
	if ! command -v micromamba >/dev/null; then
		echo "micromamba is not installed, so the tests with PostgreSQL $version cannot run." >&2
		exit 1
	fi
	echo "Installing PostgreSQL $version privately, in $prefix." >&2
	rm -rf "$prefix"
	# The user postgres cannot enter root's home directory, so with-tools.sh mounts the files where the PGDG packages
	# for Red Hat install theirs.
	if ! (umask 022 && micromamba create --yes --quiet --prefix "$prefix" --relocate-prefix "/usr/pgsql-$version" \
		--override-channels --channel conda-forge "postgresql=$version") >"$prefix.log" 2>&1 </dev/null; then
		echo "The installation failed, so the tests with PostgreSQL $version cannot run. Its log is $prefix.log." >&2
		exit 1
	fi
	touch "$prefix/installed"
fi
echo "$prefix"
