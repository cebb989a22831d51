# A virtual IP and a load balancer without any fence device, which is the typical use of keepalived. This is the
# configuration of docs/tutorials/quick-start.md. On each node, install HAProxy and disable it, because picket starts it:
#   apt install haproxy && systemctl disable --now haproxy
# If the active node becomes unreachable, its kernel removes the address, and another node takes over within seconds.
cluster: demo
nodes:
  node1: {}
  node2: {}
  node3: {}
groups:
  web:
    nodes: [node1, node2, node3] # the most preferred first
    proof: expiry # needs no fence device; only for services without data of their own
    resources: # started in this order, stopped in reverse
      - ip: 192.168.60.200/24
        interface: eth0
      - systemd: haproxy.service
