# Generated from Heartbeat's ha.cf and haresources by picket import heartbeat.
# Review this file, then run:
#   picket init --cluster picket --name node1 --link eth0=ADDRESS --link eth1=ADDRESS
#   picket join ADDRESS --token-file - --name node2 --link eth0=ADDRESS --link eth1=ADDRESS
#   picket join ADDRESS --token-file - --name witness --role witness --link IF=ADDRESS
#   picket apply --dry-run FILE
cluster: picket
timing: default
heartbeat: {initial_dead: 2m}
connectivity: {ping: [192.168.60.1]}
nodes:
  node1: {} # add a fence device
  node2: {} # add a fence device
groups:
  # haresources:1: node1 192.168.60.200/24/eth0 Filesystem::/dev/sdb5::/webdata::ext3
  webdata:
    nodes: [node1, node2]
    failback: true
    # Heartbeat had no start or stop timeout. An operation that hangs blocks the service until its
    # timeout expires, so reduce these values in all groups to your worst-case times.
    start_timeout: 10m
    stop_timeout: 10m
    resources:
      - ip: 192.168.60.200/24
        interface: eth0
      - filesystem: /webdata
        device: /dev/sdb5
        type: ext3
