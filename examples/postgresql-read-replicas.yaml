# PostgreSQL on three nodes, with one virtual IP for writes and two for reads. Prepare the nodes as described in
# postgresql-replicated.yaml, and see docs/how-to/postgresql-read-replicas.md.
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
      - postgresql: 17/main
      - ip: 192.168.60.201/24
        interface: eth0
  reads: # The application needs recent data, and uses the primary if no standby has it.
    nodes: [node1, node2, node3]
    replica_of: {group: db, max_lag: 16MB, fallback: primary, spread: true}
    resources:
      - ip: 192.168.60.202/24
        interface: eth0
  reports: # Reports can use older data, but must stay off the primary.
    nodes: [node1, node2, node3]
    replica_of: {group: db, max_lag: 1GB, spread: true}
    resources:
      - ip: 192.168.60.203/24
        interface: eth0
