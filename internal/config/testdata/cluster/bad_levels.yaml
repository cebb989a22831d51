cluster: prod
nodes:
  node1:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.101 -U admin -f /a
        level: 1
      - ipmitool: -I lanplus -H 10.20.30.102 -U admin -f /a
  node2:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.103 -U admin -f /a
        level: 0
        identity: certain
      - level: 1
      - ipmitool: |
          -I lanplus -H 10.20.30.103 -U admin -P topsecret-canary
