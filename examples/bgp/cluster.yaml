# A virtual IP for each address family, which the active node advertises through BIRD or FRR. The nodes can be in
# different subnets. See docs/how-to/bgp.md.
cluster: demo
nodes:
  node1:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.101 -U picket -f /etc/picket/node1.bmc
  node2:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.102 -U picket -f /etc/picket/node2.bmc
  node3:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.103 -U picket -f /etc/picket/node3.bmc
groups:
  web:
    nodes: [node1, node2, node3]
    resources:
      - ip: 192.0.2.80/32
        interface: lo
        announce: bgp
      - ip: "2001:db8::80/128"
        interface: lo
        announce: bgp
