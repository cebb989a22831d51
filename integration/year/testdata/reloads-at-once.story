# Two daemons were replaced together, and the third lost its lease for want of a majority.
week
     1s upgrade-all-at-once      web owner      0s 0
