cluster: prod
timing: {profile: cautious, watchdog: 9s}
nodes:
  node1: {fence: [{watchdog: {timeout: 12s}}]}
  node2: {fence: [{watchdog: {}}]}
