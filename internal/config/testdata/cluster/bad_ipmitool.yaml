cluster: prod
nodes:
  node1:
    fence:
      - ipmitool: -I lanplus -U admin -P topsecret-canary
  node2:
    fence:
      - ipmitool: -I lanplus -H 10.0.0.1 -U admin -X -P topsecret-canary
  node3:
    fence:
      - ipmitool:
