# Configures node1 with NetworkManager and firewalld, whose default zone rejects all ports but those of ssh and DHCPv6.
printf '[main]\nno-auto-default=*\n' >/etc/NetworkManager/conf.d/server.conf
systemctl start firewalld NetworkManager
nmcli connection add type bond con-name bond0 ifname bond0 bond.options mode=active-backup,miimon=100,primary=eth0 \
	ipv4.method disabled ipv6.method disabled connection.autoconnect-ports true
for nic in eth0 eth1; do
	nmcli connection add type ethernet con-name $nic ifname $nic controller bond0
done
nmcli connection add type vlan con-name bond0.60 ifname bond0.60 dev bond0 id 60 \
	ipv4.method manual ipv4.addresses 192.168.60.11/24 ipv4.gateway 192.168.60.250 ipv6.method link-local
nmcli connection up bond0.60
