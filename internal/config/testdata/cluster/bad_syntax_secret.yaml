cluster: prod
nodes:
  node1:
    fence:
      - ipmitool: "-I lanplus -H h -U u -P topsecret-canary
