# A new group has the client's address. It must not start on the node whose switch port drops packets, where
# the conflict would go undetected.
placed web node2
placed db node3
week
     1s port-silent              web node1     10s 0
     6s edit-bad-group           app node2     20s 1
