# Generated from the keepalived.conf of a and b by picket import keepalived.
# Review this file, then run:
#   picket init --cluster picket --name a --link eth0=ADDRESS
#   picket join ADDRESS --token-file - --name b --link eth0=ADDRESS
#   picket join ADDRESS --token-file - --name witness --role witness --link IF=ADDRESS
#   picket apply --dry-run FILE
cluster: picket
timing: default
nodes:
  a: {}
  b: {}
groups:
  # VI_1, virtual_router_id 51
  vi-1:
    nodes: [a, b]
    proof: expiry
    resources:
      - ip: 192.168.60.200/24
        interface: eth0
      - ip: 192.168.60.201/24
        interface: eth0
      - systemd: nginx.service
        monitor: 2s
  # VI_2, virtual_router_id 51
  vi-2:
    nodes: [b, a]
    proof: expiry
    resources:
      - ip: 192.168.60.210/24
        interface: eth0
