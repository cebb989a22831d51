cluster: prod
nodes:
  node1:
    fence: [{watchdog: {}}]
  node2:
    fence:
      - watchdog: {timeout: 4s}
  node3:
    fence:
      - watchdog: {timeout: 20s, pretimeout: 20s}
