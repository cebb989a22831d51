# PostgreSQL 17 of Debian 13 with a copy on each of two machines, and no shared disk. The database is on node1, and may
# be in use. On node2 the package is enough:
#   node2# apt install postgresql
# Clients have to be let in on node1 only; picket carries the line over:
#   node1# echo 'host all all 192.168.60.0/24 scram-sha-256' >>/etc/postgresql/17/main/pg_hba.conf
cluster: demo
nodes: # as in chapter two of docs/install.md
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
    nodes: [node1, node2]
    resources:
      - postgresql: 17/main
      - ip: 192.168.60.201/24 # last: clients come when the primary is there
        interface: eth0
