# PostgreSQL 17 on Debian 13, with streaming replication between three nodes and no shared disk. The database is on node1,
# and can already be in use. On node2 and node3, only install the package:
#   node2# apt install postgresql
#   node3# apt install postgresql
# Allow client connections on node1. picket copies the rule to the other nodes:
#   node1# echo 'host all all 192.168.60.0/24 scram-sha-256' >>/etc/postgresql/17/main/pg_hba.conf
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
      - ip: 192.168.60.201/24 # Last, so that clients connect only when the primary is ready.
        interface: eth0
