cluster: prod
timing: {profile: fast, watchdog: 4s, watchdog_margin: 1500ms}
watchdog_evidence: any
nodes:
  node1:
    fence:
      - watchdog: {}
      - ipmitool: -I lanplus -H 10.20.30.101 -U admin -f /etc/picket/node1.bmc
  node2:
    fence: [{watchdog: {timeout: 10s, pretimeout: 2s}}]
  node3:
    fence:
      - watchdog:
  node4: {}
groups:
  web: {nodes: [node1, node2], resources: [{ip: 192.168.60.200/24, interface: eth0}]}
