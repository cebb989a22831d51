# /run is full, and the database is still asked to end by its agent, in time.
week
     1s run-full                 db  owner     13s 0
     2s picket-restart           db  owner      0s 10
