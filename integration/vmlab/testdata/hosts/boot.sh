# Runs first on each machine. It removes the lab's picket and network configuration, and completes the boot.
rm /usr/bin/picket
ip link delete bond0
for nic in eth0 eth1 mgmt0; do
	ip address flush dev $nic
	ip link set $nic down
done
SYSTEMD_LOG_LEVEL=warning systemd-sysusers
systemd-tmpfiles --create haproxy.conf
systemctl start dbus systemd-udevd
udevadm trigger --action=add --subsystem-match=net --settle
