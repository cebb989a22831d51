# Every section, written in blocks and not in brackets.
cluster: prod
timing:
  profile: default
  drain: 3s
heartbeat:
  initial_dead: 1m
connectivity:
  ping:
    - 192.168.60.1
    - name: dns
      any: [192.168.60.53, 192.168.60.54]
  interface: eth0
nodes:
  node1:
    max_groups: 4
    fence:
      - ipmitool: -I lanplus -H 10.20.30.101 -U picket -f /etc/picket/node1.bmc
        identity: trusted
      - watchdog:
          pretimeout: 2s
  node2:
    fence:
      - watchdog: {}
groups:
  db:
    nodes:
      - node1
      - node2
    failback: true
    resources:
      - filesystem: /srv/db
        device: /dev/vdb
        type: ext4
      - ocf: heartbeat:mysql
        name: db2
        params:
          config: /etc/mysql/db2.cnf
          datadir: /srv/db
        monitor:
          interval: 10s
          timeout: 4s
        on_fail: move
      - script: /etc/ha.d/resource.d/drbdlinks
        args: [r0]
  idle:
    start: false
    nodes: [node2, node1]
    resources:
      - systemd: idle.service
alerts:
  - mail:
      to: [admin@example.org]
      from: picket@example.org
  - program: /etc/picket/scripts/page
    severity: critical
