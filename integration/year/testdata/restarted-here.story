# After a restart in place the cluster was degraded for ten minutes, and no remedy said how to end that.
week
     1s crash                    web owner      0s 0
