# An address that is in use was added to a group during a switchover, and kept the whole group from starting.
week
     1s move                     db  owner      0s 0
   1.5s edit-taken-address       db  spare     25s 0
