# The virtual IP is removed first, and the stop then fails until the node is fenced. The downtime counts from the removal.
placed db node2
week
    14s script-stuck             db  owner     14s 0
    15s move                     db  owner      0s 0
    38s script-replaced          web owner      1s 0
