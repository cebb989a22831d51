# A node without a working fence device reboots, and its script cannot stop the service. It is heard, so it is not lost.
placed db node2
week
     1s bmc-dead                 db  node2     35s 0
     1s script-stuck             db  node2     35s 0
     2s reset                    db  node2      1s 0
