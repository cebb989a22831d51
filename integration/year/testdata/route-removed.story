# When the route to a subnet was missing, status told the administrator to check the cable and the switch.
week
     1s route-removed            web owner      0s 0
