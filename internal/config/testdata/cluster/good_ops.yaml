cluster: prod
nodes: {node1: {}, node2: {}}
groups:
  many: # side by side
    nodes: [node1, node2]
    parallel: true
    restarts: 0 in 1h
    on_stop_fail: block
    resources:
      - {ip: 192.168.60.201/24, interface: eth0, start_timeout: 2s}
      - {ip: 192.168.60.202/24, interface: eth0, start_timeout: 30s, monitor: {interval: 1s, timeout: 500ms}}
  quiet:
    nodes: [node1, node2]
    restarts: off
    resources:
      - {ip: 192.168.60.203/24, interface: eth0, on_fail: ignore}
      - {ip: 192.168.60.204/24, interface: eth0, on_fail: restart}
  web: # its times follow from those of its resources
    nodes: [node1, node2]
    restarts: 5 in 1h
    resources:
      - {ip: 192.168.60.200/24, interface: eth0, on_fail: fence, start_timeout: 5s, stop_timeout: 5s}
      - {filesystem: /webdata, device: /dev/vdb, type: ext4, start_timeout: 1m, stop_timeout: 40s, monitor: {interval: 10s, timeout: 30s}}
