# Generated from the keepalived.conf of master-1, master-2 and master-3 by picket import keepalived.
# Review this file, then run:
#   picket init --cluster picket --name master-1 --link ens192=ADDRESS
#   picket join ADDRESS --token-file - --name master-2 --link ens192=ADDRESS
#   picket join ADDRESS --token-file - --name master-3 --link ens192=ADDRESS
#   picket apply --dry-run FILE
cluster: picket
timing: default
nodes:
  master-1: {}
  master-2: {}
  master-3: {}
groups:
  # VI_1, virtual_router_id 151
  vi-1:
    nodes: [master-1, master-2, master-3]
    failback: true
    proof: expiry
    resources:
      - ip: 10.1.0.10/24
        interface: ens192
      - script: /etc/picket/scripts/keepalived
        style: heartbeat
        args: [notify, vi-1, "/usr/local/bin/told.sh INSTANCE VI_1 MASTER 101", "/usr/local/bin/told.sh INSTANCE VI_1 BACKUP 101"]
        monitor: 1h
        on_fail: ignore
    checks:
      - command: /etc/keepalived/check_apiserver.sh
        name: check-apiserver
        interval: 3s
        timeout: 10s
        rise: 2
        fall: 10
        start_timeout: 36s
        on_fail: move
