# A web server with a virtual IP, on one of three nodes. On each node, install nginx and disable it, because picket
# starts it:
#   apt install nginx && systemctl disable --now nginx
# Each node needs its own copy of the web content. To put data on a shared disk instead, see postgresql.yaml.
cluster: demo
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
connectivity:
  ping: [192.168.60.1] # The gateway. The group moves away from a node that cannot reach it.
groups:
  web:
    nodes: [node1, node2, node3] # In order of preference.
    resources: # Started in this order, and stopped in reverse order.
      - ip: 192.168.60.200/24
        interface: eth0
      - systemd: nginx.service
