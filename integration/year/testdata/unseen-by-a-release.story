# An earlier release detects neither a second instance nor a missing route. The upgraded node reports both.
release c1918b1
placed db node2
week
     1s route-removed            db  node3      0s 10
     2s start-elsewhere          db  node1      0s 3
