# The daemon is reloaded while it stops a service that is frozen, and must not take that for one that runs.
week
     1s freeze                   web owner      0s 1
    15s picket-reload            web same       0s 0
