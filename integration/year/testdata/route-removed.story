# With the route of a subnet gone, status sent the administrator to cable and switch.
week
     1s route-removed            web owner      0s 0
