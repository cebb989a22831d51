# A daemon that has just started is still stopping a manually started instance of the service when the other node
# becomes ready to run it.
pair machine
placed db node2
week
     1s picket-stopped           db  node2      7s 10
     5s picket-stopped           db  node1     10s 10
    11s start-elsewhere          db  node1     20s 11
