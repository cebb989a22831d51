# Two nodes that run services, and a witness node that only votes. The witness can be a small virtual machine on
# separate hardware. It is not listed in this file, and joins the cluster with:
#   picket join 192.168.60.11 --role witness
# If the witness can reach the BMCs, give it the password files too, because it might be chosen to fence a node.
cluster: demo
nodes: # See docs/how-to/fencing.md for the fence devices.
  node1:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.101 -U picket -f /etc/picket/node1.bmc
  node2:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.102 -U picket -f /etc/picket/node2.bmc
groups:
  web:
    nodes: [node1, node2]
    resources:
      - ip: 192.168.60.200/24
        interface: eth0
