# Ordering, colocation and anti-colocation constraints between resource groups that can also move and fail separately.
# Replace the units and the disk (see docs/how-to/shared-storage.md) with your own.
# picket apply rejects the file if no node has them.
cluster: demo
alerts: # Use your own addresses. See docs/how-to/monitoring.md for a mail relay and other targets.
  - mail: {to: admin@example.org, from: picket@example.org}
nodes: # See docs/how-to/fencing.md for the fence devices.
  node1:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.101 -U picket -f /etc/picket/node1.bmc
  node2:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.102 -U picket -f /etc/picket/node2.bmc
  node3:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.103 -U picket -f /etc/picket/node3.bmc
groups:
  db:
    nodes: [node1, node2, node3]
    resources:
      - filesystem: /var/lib/mysql # A disk that all nodes can reach, so that the data follows the database.
        device: /dev/disk/by-id/wwn-0x5000c500a0b1c2d3
        type: ext4
      - systemd: mariadb.service
      - ip: 192.168.60.201/24
        interface: eth0
  app:
    nodes: [node1, node2, node3]
    after: db # Ordering: start after db, on any node, and stop before it.
    resources:
      - ip: 192.168.60.200/24
        interface: eth0
      - systemd: app.service
  cache:
    nodes: [node1, node2, node3]
    with: app # Colocation: run on the same node as app.
    resources:
      - systemd: redis-server.service
        data: disposable # After a failover, the cache does not have the keys of the former node.
  reports:
    nodes: [node3, node2, node1]
    apart: db # Anti-colocation: never share a node with db, which has priority.
    resources:
      - systemd: reports.service
