# The headline about a restart must not contradict the table after a switchover.
placed web node1
week
     1s crash                    web owner      0s 0
     8s move                     web owner      0s 0
    14s script-replaced          web owner      1s 0
