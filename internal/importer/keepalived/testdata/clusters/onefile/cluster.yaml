# Generated from the keepalived.conf of alpha and beta by picket import keepalived.
# Review this file, then run:
#   picket init --cluster picket --name alpha --link eth0=ADDRESS
#   picket join ADDRESS --token-file - --name beta --link eth0=ADDRESS
#   picket join ADDRESS --token-file - --name witness --role witness --link IF=ADDRESS
#   picket apply --dry-run FILE
cluster: picket
timing: default
nodes:
  alpha: {}
  beta: {}
groups:
  # VI_10, virtual_router_id 10
  vi-10:
    nodes: [alpha, beta]
    failback: true
    proof: expiry
    resources:
      - ip: 192.168.60.210/24
        interface: eth0
    checks:
      - command: "pidof nginx"
        name: web
        precondition: true
        interval: 1s
        fall: 1
  # VI_11, virtual_router_id 11
  vi-11:
    nodes: [alpha, beta]
    failback: true
    proof: expiry
    resources:
      - ip: 192.168.60.211/24
        interface: eth0
    checks:
      - command: "pidof nginx"
        name: web
        precondition: true
        interval: 1s
        fall: 1
