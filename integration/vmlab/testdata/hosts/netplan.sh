# Configures node2 with netplan, systemd-networkd and ufw, which drops all incoming connections by default.
cat >/etc/netplan/50-host.yaml <<EOF
network:
  version: 2
  ethernets: {eth0: {}, eth1: {}}
  bonds:
    bond0:
      interfaces: [eth0, eth1]
      parameters: {mode: active-backup, mii-monitor-interval: 100, primary: eth0}
  vlans:
    bond0.60:
      id: 60
      link: bond0
      addresses: [192.168.60.12/24]
      routes: [{to: default, via: 192.168.60.250}]
EOF
chmod 600 /etc/netplan/50-host.yaml
netplan generate
systemctl start systemd-networkd
ufw --force enable
/usr/lib/systemd/systemd-networkd-wait-online --interface bond0.60:routable
