cluster: prod
timing: {restart_grace: 5500ms}
nodes:
  node1: {fence: [{watchdog: {timeout: 6s}}]}
  node2: {fence: [{watchdog: {}}]}
