cluster: prod
cluster_id: 0123456789abcdef
name: node1
role: witness
links:
  - {interface: eth0, address: 192.168.60.11}
  - interface: eth1
    address: 10.10.10.11
  - {interface: eth2, address: "fd00:60::"}
port: 7000
group: ha
log_level: debug
watchdog: /dev/watchdog1
metrics: 127.0.0.1:6941
