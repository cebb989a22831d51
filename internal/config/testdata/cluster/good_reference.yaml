# Every key that this version knows.
cluster: prod
quarantine: 3 in 2h
timing:
  profile: default
  drain: 3s
heartbeat: {interval: 200ms, warn: 500ms, dead: 1s, initial_dead: 30s}
connectivity:
  ping: [192.168.60.1, {name: dns, any: [192.168.60.53, "fd00:60::53"]}]
  interface: eth0
  interval: 300ms
  timeout: 900ms
  damping: 2s
nodes:
  node2:
    fence:
      - ipmitool: "-I lanplus -H 10.20.30.102 -p 6230 -U admin -f /etc/picket/node2.bmc -L OPERATOR -C 3"
        identity: trusted
        level: 2
      - ipmitool: -I lanplus -H 10.20.30.112 -U admin -f /etc/picket/node2.bmc
        level: 1
  node1:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.101 -U admin -f /etc/picket/node1.bmc -C 17
  node3: {max_groups: 5}
groups:
  web:
    with: db                     # one name, or a list
    after: [db]
    nodes: [node2, node1]        # order of preference
    failback: true
    start_timeout: 30s
    stop_timeout: 15s
    resources:
      - ip: 192.168.60.200/24
        interface: eth0
        probe_wait: 50ms
        refresh: 5s
        monitor: {interval: 2s}
      - {ip: 10.10.10.1/31, interface: eth1}
      - filesystem: /webdata
        device: /dev/sdb5
        type: ext3
        options: noatime,nodev
        fsck: preen
        device_wait: 10s
        monitor: {interval: 10s}
      - {filesystem: /webdata/spool, device: UUID=5c0a7e32-7d9c-4b0c-9df4-6d7b2b6d4a11, type: xfs, fsck: "off"}
  db:
    nodes: [node1, node2]
    connectivity: ignore
    resources:
      - ip: 192.168.60.201/32
        interface: eth0
      - {ip: "fd00:60::201/64", interface: eth0, dad: kernel, source: true}
      - {ip: "fd00:60::ffff/112", interface: eth0, dad: probe}
      - {ip: "fd00:60::202/128", interface: eth0, dad: off}
  batch:
    nodes: [node2, node3]
    apart: [web, db]
    resources:
      - {ip: 192.168.60.202/24, interface: eth0}
