cluster: Prod
cluster_id: xyz
nam: node1
role: voter
links:
  - {interface: eth0, address: 192.168.60.11/24}
  - {interface: eth0, adress: "fd00::1"}
  - {address: "fd00::1", interface: eth1}
port: 70000
group: "a b"
log_level: loud
watchdog: watchdog0
metrics: 6941
