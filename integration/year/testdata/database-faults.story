# Each kind of fault that is specific to PostgreSQL, one at a time.
postgres
week
     1s switchover               pg  spare      1s 0
    10s standby-killed           pg  spare      0s 0
    20s primary-killed           pg  owner      0s 0
week
     1s walreceiver-stopped      pg  spare      8s 0
    20s standby-emptied          pg  spare      0s 0
week
     1s primary-abandoned        pg  owner     15s 0
