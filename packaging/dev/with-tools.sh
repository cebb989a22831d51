#!/bin/bash
# Usage: with-tools.sh lab|test|vm|all COMMAND...
#
# Runs COMMAND with the Debian packages that packaging/dev/test-tools.list names for a set of tools, without installing
# them on this machine. Missing packages are installed into a private layer, and COMMAND runs in a mount namespace that
# overlays the system directories with that layer. Whatever COMMAND writes to those directories is discarded.
#
# This requires root, apt and overlayfs. Without them the script lists the missing packages and runs COMMAND anyway;
# the tests that need a missing package then skip.
#
# Two tools do not come from Debian. The sets "test" and "all" include a recent PostgreSQL in /usr/pgsql-VERSION (see
# install-postgresql.sh), and "all" also includes the oldest and the newest supported version, and moto (see install-moto.sh).
#
# The layers are kept in $PICKET_TOOLS_DIR, by default ~/.cache/picket-tools. Deleting that directory removes them.
set -u
self=$(realpath "$0")
list=$(dirname "$self")/test-tools.list
cache=$(realpath -m "${PICKET_TOOLS_DIR:-${XDG_CACHE_HOME:-${HOME:-/root}/.cache}/picket-tools}")
scratch=$cache/scratch

say() { echo "$*" >&2; }

# system_dirs lists the directories that packages install into. With a merged /usr, most of them are symbolic links.
system_dirs() {
	local dir
	for dir in /usr /etc /var /bin /sbin /lib /lib64; do
		[ ! -d "$dir" ] || [ -L "$dir" ] || echo "$dir"
	done
}

# missing prints "packages|purpose" for each line of a set of tools that is not installed.
missing() {
	local sets probe packages purpose
	while IFS='|' read -r sets probe packages purpose; do
		[[ $sets != \#* && ($1 == all || " $sets " == *" $1 "*) ]] || continue
		[[ $probe == /* && -e $probe ]] || command -v "$probe" >/dev/null || echo "$packages|$purpose"
	done <"$list"
}

# overlay covers the system directories with a layer, if one is given, and with a writable layer in memory. An overlay
# does not show the mounts below its lower directory, such as /etc/resolv.conf in a container, so they are bound again.
# So are the directories that must keep what is written to them.
overlay() {
	local layer=$1 dir path
	shift
	mount -t tmpfs picket-tools "$scratch" || return
	for dir in $(system_dirs); do
		mkdir -p "$scratch"/{upper,work,merged}"$dir" && chmod --reference="$dir" "$scratch/upper$dir" &&
			mount -t overlay picket-tools "$scratch/merged$dir" \
				-o "lowerdir=${layer:+$layer$dir:}$dir,upperdir=$scratch/upper$dir,workdir=$scratch/work$dir,metacopy=off" || return
		while read -r path; do
			[[ $path != "$dir"/* || ! -e $path ]] || mount --no-mtab --rbind "$path" "$scratch/merged$path" || return
		done < <([ $# = 0 ] || printf '%s\n' "$@")
	done
	for dir in $(system_dirs); do
		mount --no-mtab --rbind "$scratch/merged$dir" "$dir" || return
	done
}

# install_layer runs in mount and PID namespaces of its own. It installs packages and saves the changed files as a layer.
install_layer() {
	local layer=$1 dir
	shift
	export DEBIAN_FRONTEND=noninteractive
	umask 022
	# Only what name resolution needs is bound again, because apt must not write to a separately mounted /var/lib.
	overlay "" /etc/resolv.conf /etc/hosts || return
	apt-get update -q && apt-get install -qy --no-install-recommends --download-only "$@" || return

	# The packages' scripts must not start services, reach systemd, rebuild the initramfs or change kernel settings.
	printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d && chmod 755 /usr/sbin/policy-rc.d &&
		mkdir -p /etc/postgresql-common/createcluster.d &&
		echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.d/picket-tests.conf || return
	unshare --mount --net --ipc --uts bash -ec '
		for dir in /run /boot /home /opt /srv; do [ ! -d $dir ] || mount --no-mtab -t tmpfs picket-tools $dir; done
		for dir in /proc/sys /sys; do mount --no-mtab --bind -o ro $dir $dir; done
		mkdir -p /run/lock
		exec apt-get install -qy --no-install-recommends -o Dpkg::Options::=--force-unsafe-io "$@"' - "$@" || return
	apt-get clean
	rm /usr/sbin/policy-rc.d /etc/postgresql-common/createcluster.d/picket-tests.conf

	# Overlayfs records a deleted file as a device node, which not every file system can store.
	find "$scratch/upper" -type c -delete
	rm -rf "$layer" && cp -a --no-preserve=xattr "$scratch/upper" "$layer"
}

# prepare makes sure that a layer with the given packages exists. A layer depends on the libraries and the users of the
# machine, so it is rebuilt when they change.
prepare() {
	local layer=$1 stamp
	shift
	stamp=$({ echo "$*"; cat /var/lib/dpkg/status /etc/passwd /etc/group; } | sha256sum)
	mkdir -p "$scratch" && exec 9>"$layer.lock" && flock 9 || return
	[ "$(cat "$layer/stamp" 2>/dev/null)" != "$stamp" ] || return 0
	say "Installing these Debian packages and their dependencies privately, in $layer:"
	say "  $*"
	if ! unshare --mount --pid --fork --kill-child --mount-proc "$self" --install "$layer" "$@" >"$layer.log" 2>&1 </dev/null 9>&-; then
		tail -n 5 "$layer.log" >&2
		say "The installation failed. Its log is $layer.log."
		return 1
	fi
	echo "$stamp" >"$layer/stamp"
}

case ${1:-} in
--install)
	shift
	install_layer "$@"
	exit
	;;
--enter)
	mapfile -t mounts < <(findmnt --list --noheadings --output TARGET)
	overlay "$2" "${mounts[@]}" "$(realpath "$(dirname "$self")/../..")" "${HOME:-}" "${TMPDIR:-/tmp}" "${GOCACHE:-}" "${GOPATH:-}" || exit
	declare -A postgresql=([test]="18" [all]="13 18 19")
	for version in ${postgresql[${2##*/}]:-}; do
		if [ ! -e "/usr/pgsql-$version" ] && prefix=$("$(dirname "$self")/install-postgresql.sh" "$cache" "$version"); then
			mount --no-mtab --bind -o ro,X-mount.mkdir "$prefix" "/usr/pgsql-$version"
		fi
	done
	shift 2
	exec "$@"
	;;
lab | test | vm | all) [ $# -gt 1 ] ;;
*) false ;;
esac || { say "usage: with-tools.sh lab|test|vm|all COMMAND..."; exit 2; }

tools=$1
shift
# Debian keeps these directories out of an ordinary user's PATH.
export PATH=$PATH:/usr/sbin:/sbin
if [ "$tools" = all ] && [ -z "${PICKET_MOTO_PYTHON:-}" ]; then
	PICKET_MOTO_PYTHON=$("$(dirname "$self")/install-moto.sh" "$cache") && export PICKET_MOTO_PYTHON
fi
absent=$(missing "$tools")
[ -n "$absent" ] || exec "$@"
mapfile -t packages < <(cut -d '|' -f 1 <<<"$absent" | tr ' ' '\n' | sort -u)

if [ "$(id -u)" != 0 ]; then
	advice="Run this command as root to get a private copy"
elif ! command -v apt-get >/dev/null; then
	advice="A private copy requires apt. Find the equivalents for your system"
elif ! unshare --mount true 2>/dev/null; then
	advice="A private copy requires mount namespaces. Start the container with --privileged"
else
	for dir in $(system_dirs); do
		[[ $cache/ != "$dir"/* ]] || { say "$cache is below $dir, so it cannot be overlaid on it. Set PICKET_TOOLS_DIR to another directory."; exit 2; }
	done
	[[ $cache != *[,:]* ]] || { say "overlayfs cannot use $cache. Set PICKET_TOOLS_DIR to a path without commas and colons."; exit 2; }
	prepare "$cache/$tools" "${packages[@]}" && exec unshare --mount "$self" --enter "$cache/$tools" "$@" 9>&-
	advice="Fix the error above and run this command again"
fi

say "These packages are missing, so the following cannot run:"
sed -E 's/^(.*)\|(.*)$/  \1: \2/' <<<"$absent" >&2
say "$advice, or install them: apt-get install --no-install-recommends ${packages[*]}"
exec "$@" 9>&-
