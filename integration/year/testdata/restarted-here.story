# After a restart in place, the cluster was degraded for ten minutes, and status offered no remedy.
week
     1s crash                    web owner      0s 0
