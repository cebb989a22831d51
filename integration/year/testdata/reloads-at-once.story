# Two daemons were replaced at the same time, and the third lost its lease because it had no quorum.
week
     1s upgrade-all-at-once      web owner      0s 0
