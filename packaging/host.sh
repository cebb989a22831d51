#!/bin/sh
# What this machine must have for a make target, each answered in one sentence.
#
#   host.sh go           Go, new enough for go.mod
#   host.sh linux        a Linux kernel
#   host.sh namespaces   the right to make namespaces, and the tools a lab needs; it installs them where this user may
#   host.sh tools        install what `make test` uses, where this user may; say what stays missing
#   host.sh all          the same, with what `make test-all` needs: big agents, and the machines of integration/vmlab
set -u

say() { echo "$*" >&2; }
die() { say "$*"; exit 1; }
have() { command -v "$1" >/dev/null 2>&1 || { [ "${1#/}" != "$1" ] && [ -e "$1" ]; }; } # a program, or a file by its whole path

# install installs packages of Debian, where this user may. Never fatal: who needs them says what is missing.
install() {
	[ "$(id -u)" = 0 ] && have apt-get || return 0
	say "installing: $*"
	export DEBIAN_FRONTEND=noninteractive
	# Debian starts what it installs, and again at every boot. A cluster manager of the tests runs in their namespaces only.
	for p; do
		case $p in corosync | pacemaker | redis-server | patroni | etcd-server)
			unit=$p.service
			[ "$p" != etcd-server ] || unit=etcd.service
			mkdir -p /etc/systemd/system && ln -sfn /dev/null "/etc/systemd/system/$unit" || return 0
			say "note: $unit is masked, so that it does not start on this machine (systemctl unmask $unit ends that)"
			;;
		postgresql) mkdir -p /etc/postgresql-common/createcluster.d && echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.d/picket-tests.conf ;;
		esac
	done
	log=$(mktemp)
	# One by one when all at once fails: one unknown package must not keep the others away.
	{ timeout 300 apt-get update -q && timeout 300 apt-get install -qy -o DPkg::Lock::Timeout=120 --no-install-recommends "$@"; } >"$log" 2>&1 </dev/null ||
		for p; do
			timeout 120 apt-get install -qy -o DPkg::Lock::Timeout=60 --no-install-recommends "$p" >>"$log" 2>&1 </dev/null ||
				say "not installed: $p ($(grep '^E:' "$log" | tail -n 1))"
		done
	rm -f "$log"
}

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
	lacks() {
		missing=
		for t in unshare:util-linux ip:iproute2 nft:nftables; do
			have "${t%:*}" || missing="$missing ${t#*:}"
		done
		[ -n "$missing" ]
	}
	lacks && install $missing
	! lacks || die "lab: missing$missing; install: apt-get install$missing"
	if [ "$(id -u)" = 0 ]; then
		err=$(unshare --net --mount --pid --uts --fork true 2>&1) ||
			die "lab: root may not make namespaces here (${err#unshare: }); in a container, run it with --privileged"
	else
		err=$(unshare --user --map-root-user --net --mount --pid --uts --fork true 2>&1) ||
			die "lab: this user may not make namespaces (${err#unshare: }); run as root, or allow it: sysctl -w kernel.unprivileged_userns_clone=1 (Debian before 11), kernel.apparmor_restrict_unprivileged_userns=0 (Ubuntu)"
	fi
	;;

tools | all)
	# tool:package:what is skipped without it
	list="/etc/ssl/certs/ca-certificates.crt:ca-certificates:whatever Go has to fetch
ip:iproute2:every story in namespaces
nft:nftables:every story that cuts a cable
unshare:util-linux:every story in namespaces
nsenter:util-linux:stories without root
curl:curl:the stories of upgrades, which ask the control socket as a script does
ipmitool:ipmitool:the tests that let ipmitool speak to our BMC
mkfs.ext4:e2fsprogs:the tests of a disk that loses writes
mkfs.xfs:xfsprogs:the tests of file systems of type xfs
mkfs.btrfs:btrfs-progs:the tests of file systems of type btrfs
strace:strace:the tests of a disk that fails
/usr/sbin/keepalived:keepalived:the comparison of its keywords with those that are imported, and the story of a shadow cluster
/usr/lib/ocf/resource.d/heartbeat/Dummy:resource-agents:the tests that run Debian's own OCF agents
/usr/lib/ocf/resource.d/pacemaker/Stateful:pacemaker-resource-agents:the story of an agent that promotes
pg_ctlcluster:postgresql:the stories of a replicated PostgreSQL
/usr/sbin/fence_apc_snmp:fence-agents:the tests that run Debian's own fence agents
/usr/share/pacemaker/alerts/alert_file.sh.sample:pacemaker-common:the run of Pacemaker's own alert agents
libvirtd:libvirt-daemon:the tests that let Debian's own libvirtd judge the fence device libvirt
virsh:libvirt-clients:the comparison of a fence with virsh's
/usr/share/bash-completion/bash_completion:bash-completion:the test of completions in bash
zsh:zsh:the test of completions in zsh
fish:fish:the test of completions in fish
mandoc:mandoc:the comparison of the man pages with the help
groff:groff-base:a check of the man pages
promtool:prometheus:the tests of the alert rules
amtool:prometheus-alertmanager:the tests against a real Alertmanager
gpg:gpg gpg-agent:the tests of releases that are signed with gpg
gpgv:gpgv:the tests of releases that are signed with gpg
apt-ftparchive:apt-utils:the tests of the package repositories
createrepo_c:createrepo-c:the tests of the package repositories
rpmsign:rpm:the tests of the package repositories
rsync:rsync:the test of make publish
dnf:dnf:the installation from the repository of rpms
shellcheck:shellcheck:the check of the install script
ssh-keygen:openssh-client:the test of checksums that are signed with an ssh key
redis-server:redis-server:the stories of Debian's agent redis, and of an address that follows Redis
modprobe:kmod:the run of Debian's agent Filesystem
gcc:gcc libc6-dev:the race detector"
	[ "$1" = tools ] || list="$list
chromium:chromium:the tests of the page in a browser
certutil:libnss3-tools:what a browser says of the cluster's certificates
/usr/lib/cockpit/cockpit-ws:cockpit-ws cockpit-bridge:the page in Cockpit
/usr/sbin/apache2:apache2-bin:the run of Debian's agent apache
/usr/sbin/mariadbd:mariadb-server-core mariadb-client-core:the run of Debian's agent mysql
/usr/lib/ocf/resource.d/heartbeat/pgsqlms:resource-agents-paf:the story of the agent pgsqlms
/usr/sbin/snmpd:snmpd snmp:the test of a fence agent for PDUs
/usr/sbin/fence_virtd:fence-virt fence-virtd:the test of the fence agent fence_virt
qemu-system-x86_64:qemu-system-x86:the tests on machines with kernels of their own
ipmi_sim:openipmi:the tests on machines with kernels of their own
busybox:busybox-static:the tests on machines with kernels of their own
xz:xz-utils:the tests on machines with kernels of their own
/usr/sbin/corosync:corosync:the story of a shadow cluster beside Pacemaker
/usr/sbin/pacemakerd:pacemaker:the story of a shadow cluster beside Pacemaker
/usr/sbin/cibadmin:pacemaker-cli-utils:the story of a shadow cluster beside Pacemaker
patroni:patroni python3-etcd postgresql:the story of an address that follows Patroni, and the comparison with it
etcd:etcd-server:the stories with Patroni
/usr/lib/ocf/resource.d/heartbeat/pgsqlms:resource-agents-paf:the comparison with PostgreSQL under Pacemaker
mmdebstrap:mmdebstrap:the test that types docs/install.md
lintian:lintian:the check of the deb against the policy of Debian"
	wanted=$(echo "$list" | while IFS=: read -r tool pkg _; do have "$tool" || printf '%s ' "$pkg"; done)
	[ -n "$wanted" ] || exit 0
	install $(printf '%s\n' $wanted | sort -u)
	echo "$list" | while IFS=: read -r tool pkg what; do
		have "$tool" || say "note: $tool is missing (apt-get install $pkg): $what will be skipped"
	done
	;;

*)
	die "usage: host.sh go|linux|namespaces|tools|all"
	;;
esac
