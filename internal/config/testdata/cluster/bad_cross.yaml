cluster: prod
nodes:
  node1:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.101 -U admin -f /etc/picket/a
  node2:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.101 -U admin -f /etc/picket/a
  node3:
    fence:
      - ipmitool: -I lanplus -H 192.168.60.200 -U admin -f /etc/picket/a
groups:
  web:
    nodes: [node1, nodee2, backup]
    resources:
      - {ip: 192.168.60.200/24, interface: eth0}
