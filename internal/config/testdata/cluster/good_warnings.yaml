cluster: prod
timing: fast
single_node: accepted
nodes:
  node1:
    fence:
      # was: - ipmitool: -I lanplus -H 10.20.30.101 -U admin -f /etc/picket/old.bmc
      - ipmitool: -I lanplus -H 10.20.30.101 -U admin -P topsecret-canary
  node2: {}
groups:
  web:
    nodes: [node1]
    resources: [{ip: 192.168.60.200/24, interface: eth0}]
  db:
    nodes: [node2, node1]
    resources: [{ip: 192.168.60.201/24, interface: eth0}]
