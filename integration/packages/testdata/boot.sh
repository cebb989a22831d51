#!/bin/bash
# Starts the systemd of a fresh Debian system as pid 1 of the current namespaces. The arguments are:
#   $1  the unpacked Debian system, which is not modified
#   $2  an empty directory, or a mount point that keeps the machine's writes for the next boot
#   $3  the directory to mount at /packages
#   $4  the machine's number; number 1 is node1, with the address 192.168.60.11
set -eu
if [ "${5:-}" != again ]; then
	exec unshare --cgroup "$0" "$1" "$2" "$3" "$4" again # Make the machine's control group the root of its hierarchy.
fi
mount --make-rprivate /
mountpoint -q "$2" || mount -t tmpfs tmpfs "$2"
mkdir -p "$2"/{upper,work,root}
mount -t overlay -o "lowerdir=$1,upperdir=$2/upper,workdir=$2/work" overlay "$2/root"
cd "$2/root"
mkdir -p etc proc sys dev run tmp root old packages var/lib/dpkg/{info,updates}
# Debian's packages were only unpacked, so do what their maintainer scripts would have done.
if [ ! -s etc/passwd ]; then
	cp usr/share/base-passwd/passwd.master etc/passwd
	cp usr/share/base-passwd/group.master etc/group
	touch var/lib/dpkg/{status,available}
fi
echo "node$4" >etc/hostname
[ -e "$2/upper/etc/machine-id" ] || : >etc/machine-id

mount -t proc proc proc
mount --bind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount --bind /proc/sys/net proc/sys/net # These settings belong to the machine's own network namespace.
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs dev
for n in null zero full random urandom tty; do
	touch dev/$n
	mount --bind /dev/$n dev/$n
done
mount -t tmpfs -o mode=755 tmpfs run
mount --bind "$3" packages
cat /proc/sys/kernel/random/uuid >run/boot-id # The machines share a kernel but need their own boot IDs.
mount --bind run/boot-id proc/sys/kernel/random/boot_id
# Mask the units that need hardware or would affect the host.
for u in systemd-udevd.service systemd-udev-trigger.service systemd-remount-fs.service sys-kernel-{debug,tracing,config}.mount \
	dev-{hugepages,mqueue}.mount systemd-modules-load.service systemd-sysctl.service systemd-tmpfiles-setup-dev{,-early}.service \
	systemd-hwdb-update.service systemd-firstboot.service getty.target; do
	ln -sf /dev/null "etc/systemd/system/$u"
done
hostname "node$4"
ip link set lo up
ip link add eth0 type veth peer name switch
ip link set switch up
ip link set eth0 up
ip address add "192.168.60.1$4/24" dev eth0

pivot_root . old
umount -l /old
exec env -i container=test PATH=/usr/sbin:/usr/bin /usr/lib/systemd/systemd --system --log-target=console --show-status=0
