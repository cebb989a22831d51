# Although /run is full, the agent must still stop the database gracefully and in time.
week
     1s run-full                 db  owner     13s 0
     2s picket-restart           db  owner      0s 10
