# A web server in a Podman container, with a virtual IP. See docs/how-to/containers.md, which explains how to install the
# image and the unit on each node.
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
groups:
  web:
    nodes: [node1, node2, node3]
    resources:
      - ip: 192.168.60.200/24
        interface: eth0
      - systemd: web.service
