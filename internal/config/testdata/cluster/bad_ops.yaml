cluster: prod
nodes: {node1: {}, node2: {}}
groups:
  a:
    nodes: [node1, node2]
    start_timeout: 5s
    stop_timeout: 10s
    parallel: on
    restarts: often
    on_stop_fail: reboot
    resources:
      - {ip: 192.168.60.201/24, interface: eth0, start_timeout: 6s, stop_timeout: 11s, monitor: {interval: 1s, timeout: 8s}}
  b:
    nodes: [node1, node2]
    resources:
      - {ip: 192.168.60.202/24, interface: eth0, monitor: {depth: [{depth: 10, interval: 1m}]}}
      - {ip: 192.168.60.203/24, interface: eth0, monitor: {depth: [{interval: 1m}], timeuot: 1s}, on_fail: panic}
      - {ip: 192.168.60.204/24, interface: eth0, monitor: {depth: [{depth: 101}]}, start_timeout: 0s}
