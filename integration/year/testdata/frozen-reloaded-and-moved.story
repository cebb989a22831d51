# A service that does not answer was taken for well once its owner's daemon was reloaded, and its move for a matter of course.
week
     1s freeze                   web owner      0s 10
   3.5s log-rotated              web same       0s 4
     6s move-here                web spare      0s 2
