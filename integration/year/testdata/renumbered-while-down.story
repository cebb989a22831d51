# Two nodes get new addresses while the cluster is down. Correcting node.yaml is enough.
week
     1s renumbered               web node1      0s 0
