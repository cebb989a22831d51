# A node without a working fence device reboots, and its script cannot stop the service. The node is sending
# heartbeats, so it must not be reported as lost.
placed db node2
week
     1s bmc-dead                 db  node2     35s 0
     1s script-stuck             db  node2     35s 0
     2s reset                    db  node2      1s 0
