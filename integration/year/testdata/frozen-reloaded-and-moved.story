# After a reload of its daemon, an unresponsive service was reported as healthy, and its move as routine.
week
     1s freeze                   web owner      0s 10
   3.5s log-rotated              web same       0s 4
     6s move-here                web spare      0s 2
