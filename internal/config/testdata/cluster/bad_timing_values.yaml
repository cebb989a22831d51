cluster: prod
timing: {lease: 5, drian: 1s, drain: -1s, renew: soon, stop_budget: [1s]}
heartbeat: {interval: 200, dead: 1}
nodes: {node1: {}}
groups:
  web: {nodes: [node1], start_timeout: 0s, stop_timeout: 2h, resources: [{ip: 10.0.0.1/24, interface: eth0, monitor: {interval: 1ms}, probe_wait: 1m, refresh: 1d}]}
