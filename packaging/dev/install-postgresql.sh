#!/bin/bash
# Usage: install-postgresql.sh DIR VERSION
#
# Installs a major version of PostgreSQL below DIR unless it is there already, and prints the installation prefix.
# The tests use it for versions other than the distribution's, and as an installation that does not have Debian's
# directory layout.
set -u
version=$2
prefix=$1/postgresql-$version
# The user postgres cannot enter root's home directory, so with-tools.sh mounts the files where the PGDG packages
# for Red Hat install theirs.
mounted=/usr/pgsql-$version

from_conda_forge() {
	micromamba create --yes --quiet --prefix "$prefix" --relocate-prefix "$mounted" --override-channels --channel conda-forge "postgresql=$version"
}

# from_debian_unstable serves a version that conda-forge does not have yet. Its programs need a newer C library than
# the machine's, so they are made to use the libraries that are unpacked with them.
from_debian_unstable() (
	set -e
	work=$prefix/apt libs=$mounted/usr/lib/x86_64-linux-gnu
	archive=$(apt-get indextargets --format '$(ORIGIN) $(LABEL) $(REPO_URI)' | awk '$1 $2 == "DebianDebian" { print $3; exit }')
	mkdir -p "$work"/{lists,archives}/partial && cd "$work" && touch status
	printf "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $archive %s main\n" unstable experimental >sources.list
	apt=(apt-get -qy -o Dir::Etc::sourcelist="$work/sources.list" -o Dir::Etc::sourceparts=- -o Dir::State::lists="$work/lists" -o Dir::Cache="$work"
		-o Dir::State::status="$work/status" -o APT::Sandbox::User=root -o Acquire::Languages=none -o Debug::NoLocking=true)
	"${apt[@]}" update
	"${apt[@]}" install --download-only --no-install-recommends "postgresql-$version" "postgresql-client-$version" \
		"libpq5=$(apt-cache "${apt[@]:2}" show "postgresql-$version" | awk '/^Version:/ { print $2; exit }')"
	for deb in archives/{lib,postgresql-,zlib}*.deb; do dpkg-deb -x "$deb" "$prefix"; done
	cd "$prefix" && rm -r "$work" && ln -s "usr/lib/postgresql/$version"/{bin,lib} .
	for program in bin/*; do patchelf --set-interpreter "$libs/ld-linux-x86-64.so.2" --force-rpath --set-rpath "$libs" "$program"; done
)

mkdir -p "$1" && exec 9>"$prefix.lock" && flock 9 || exit
if [ ! -e "$prefix/installed" ]; then
	echo "Installing PostgreSQL $version privately, in $prefix." >&2
	umask 022
	for source in from_conda_forge from_debian_unstable; do
		rm -rf "$prefix"
		"$source"
		[ $? != 0 ] || { touch "$prefix/installed"; break; } # In a condition, the function would ignore set -e.
	done >"$prefix.log" 2>&1 </dev/null
	if [ ! -e "$prefix/installed" ]; then
		echo "The installation failed, so the tests with PostgreSQL $version cannot run. Its log is $prefix.log." >&2
		exit 1
	fi
fi
echo "$prefix"
