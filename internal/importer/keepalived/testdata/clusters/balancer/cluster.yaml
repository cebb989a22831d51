# Generated from the keepalived.conf of director1 and director2 by picket import keepalived.
# Review this file, then run:
#   picket init --cluster picket --name director1 --link eth0=ADDRESS
#   picket join ADDRESS --token-file - --name director2 --link eth0=ADDRESS
#   picket join ADDRESS --token-file - --name witness --role witness --link IF=ADDRESS
#   picket apply --dry-run FILE
cluster: picket
timing: default
nodes:
  director1: {}
  director2: {}
groups:
  # LVS, virtual_router_id 51
  lvs:
    nodes: [director1, director2]
    failback: true
    proof: expiry
    resources:
      - ip: 192.168.60.200/32
        interface: eth0
      - systemd: keepalived.service # runs LVS only (--check)
        may_run_twice: true
