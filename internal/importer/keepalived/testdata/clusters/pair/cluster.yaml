# Generated from the keepalived.conf of lb1 and lb2 by picket import keepalived.
# Review this file, then run:
#   picket init --cluster picket --name lb1 --link eth0=ADDRESS
#   picket join ADDRESS --token-file - --name lb2 --link eth0=ADDRESS
#   picket join ADDRESS --token-file - --name witness --role witness --link IF=ADDRESS
#   picket apply --dry-run FILE
cluster: picket
timing: default
nodes:
  lb1: {}
  lb2: {}
groups:
  # VI_1, virtual_router_id 51
  vi-1:
    nodes: [lb1, lb2]
    failback: true
    proof: expiry
    resources:
      - ip: 192.168.60.200/24
        interface: eth0
      - systemd: haproxy.service
        monitor: 2s
alerts:
  - mail: {to: ["ops@example.org"], server: "127.0.0.1:25"}
