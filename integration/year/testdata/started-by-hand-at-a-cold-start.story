# A daemon that has just started is still stopping a copy that was started by hand, when the other node could serve.
pair machine
placed db node2
week
     1s picket-stopped           db  node2      7s 10
     5s picket-stopped           db  node1     10s 10
    11s start-elsewhere          db  node1     20s 11
