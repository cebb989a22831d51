# A web server that clients find through a DNS record, which picket points at the active node. The nodes can be in
# different subnets. See docs/how-to/dns.md, which explains the two files that each node needs.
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
      - systemd: nginx.service
  web-dns: # The record has its own group, so that an outage of the DNS server cannot stop the web server.
    nodes: [node1, node2, node3]
    with: web
    after: web
    resources:
      - ocf: heartbeat:dnsupdate
        params:
          hostname: web.ha.example.com
          ip: {file: /etc/picket/dns-address} # This file contains each node's own address.
          ttl: 10
          server: 192.168.60.53
          keyfile: /etc/picket/dns.key
