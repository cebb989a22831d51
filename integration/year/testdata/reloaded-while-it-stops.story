# The daemon is reloaded while it stops a frozen service, and must not mistake that service for a running one.
week
     1s freeze                   web owner      0s 1
    15s picket-reload            web same       0s 0
