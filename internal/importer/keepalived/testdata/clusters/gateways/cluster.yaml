# Generated from the keepalived.conf of gw1 and gw2 by picket import keepalived.
# Review this file, then run:
#   picket init --cluster picket --name gw1 --link eth0=ADDRESS --link eth1=ADDRESS
#   picket join ADDRESS --token-file - --name gw2 --link eth0=ADDRESS --link eth1=ADDRESS
#   picket join ADDRESS --token-file - --name witness --role witness --link IF=ADDRESS
#   picket apply --dry-run FILE
cluster: picket
timing: default
connectivity: {ping: [203.0.113.1]}
nodes:
  gw1: {}
  gw2: {}
groups:
  # OUTSIDE, virtual_router_id 10; INSIDE, virtual_router_id 11
  gw:
    nodes: [gw1, gw2]
    proof: expiry
    resources:
      - ip: 203.0.113.10/28
        interface: eth0
      - ip: 203.0.113.11/28
        interface: eth0
      - ip: 10.0.0.1/8
        interface: eth1
      - ip: "fd00:60::1/64"
        interface: eth1
      - ocf: heartbeat:Route
        name: gw-route1
        params: {destination: default, gateway: 203.0.113.1, device: eth0}
      - script: /etc/picket/scripts/keepalived
        style: heartbeat
        args: [notify, gw, "/etc/conntrackd/primary-backup.sh primary", "/etc/conntrackd/primary-backup.sh backup"]
        monitor: 1h
        on_fail: ignore
    checks:
      - command: "grep -qsx 1 /sys/class/net/eth2/carrier"
        name: eth2
        precondition: true
        interval: 1s
        fall: 1
