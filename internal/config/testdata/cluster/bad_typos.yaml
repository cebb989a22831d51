cluser: prod
hartbeat: {interval: 200ms}
nodes:
  node1:
    fense: []
  node2:
    fence:
      - ipmitol: -I lanplus -H 10.20.30.102 -U admin -P topsecret-canary
groups:
  web:
    nodes: [node1, node2]
    failback: on
    resources:
      - ip: 192.168.60.200/24
        interfce: eth0
      - address: 1.2.3.4
