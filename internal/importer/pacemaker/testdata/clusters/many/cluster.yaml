# Generated from a Pacemaker configuration by picket import pacemaker.
# Review this file, then run:
#   picket init --cluster farm --name n1 --link IF=ADDRESS
#   picket join ADDRESS --token-file - --name n2 --link IF=ADDRESS
#   picket join ADDRESS --token-file - --name n3 --link IF=ADDRESS
#   picket apply --dry-run FILE
cluster: farm
timing: default
nodes:
  n1:
    fence:
      - agent: fence_vmware_soap
        params:
          ip: vc.example.com
          password_file: /etc/picket/fence-vc.password
          ssl_insecure: 1
          username: picket
        port: vm-n1
        level: 1
      - agent: fence_apc_snmp
        params:
          ip: 10.20.30.9
          password_file: /etc/picket/fence-pdu.password
          username: picket
        port: 1
        level: 2
  n2:
    fence:
      - agent: fence_vmware_soap
        params:
          ip: vc.example.com
          password_file: /etc/picket/fence-vc.password
          ssl_insecure: 1
          username: picket
        port: vm-n2
        level: 1
      - agent: fence_apc_snmp
        params:
          ip: 10.20.30.9
          password_file: /etc/picket/fence-pdu.password
          username: picket
        port: 2
        level: 2
  n3:
    fence:
      - agent: fence_vmware_soap
        params:
          ip: vc.example.com
          password_file: /etc/picket/fence-vc.password
          ssl_insecure: 1
          username: picket
        port: vm-n3
        level: 1
      - agent: fence_apc_snmp
        params:
          ip: 10.20.30.9
          password_file: /etc/picket/fence-pdu.password
          username: picket
        port: 3
        level: 1
groups:
  balancer:
    nodes: [n1, n2, n3]
    resources:
      - systemd: haproxy.service
        clone: true
        start_timeout: 1m
        stop_timeout: 1m
        monitor: {interval: 10s, timeout: 1m}
  batch:
    nodes: [n3, n2]
    failback: true
    apart: g-db
    resources:
      - systemd: shop-batch.service
        start_timeout: 1m
        stop_timeout: 1m
  cache:
    nodes: [n1, n2, n3]
    resources:
      - ocf: heartbeat:redis
        promote: true
        name: cache
        params:
          bin: /usr/bin/redis-server
        start_timeout: 1m
        stop_timeout: 1m
      - ip: 192.168.60.204/24
        interface: eth0
  g-db:
    nodes: [n2, n1, n3]
    failback: true
    restarts: off
    on_stop_fail: block
    resources:
      - filesystem: /srv/pg
        device: /dev/disk/by-id/wwn-0x5000c500a0b1c2d3-part1
        type: xfs
        start_timeout: 1m
        stop_timeout: 1m
      - ip: 192.168.60.201/24
        interface: eth0
      - ocf: heartbeat:pgsql
        name: db
        params:
          pgdata: /srv/pg/data
          pghost: /run/postgresql
          rep_mode: none
        on_fail: fence
        start_timeout: 5m
        stop_timeout: 5m
        monitor: {interval: 30s, timeout: 1m}
      - systemd: shop-app.service
        start_timeout: 1m
        stop_timeout: 1m30s
        monitor: {interval: 15s, timeout: 20s}
  g-web:
    nodes: [n1, n2, n3]
    after: g-db
    resources:
      - ip: 192.168.60.202/24
        interface: eth0
      - ocf: heartbeat:apache
        name: web
        params:
          configfile: /etc/apache2/apache2.conf
          statusurl: "http://localhost/server-status"
        start_timeout: 1m
        stop_timeout: 1m
        monitor: {interval: 1m, timeout: 1m}
  logs:
    nodes: [n1, n2, n3]
    resources:
      - script: /etc/init.d/shop-logs
        style: lsb
        start_timeout: 1m
        stop_timeout: 1m
  mail:
    nodes: [n1, n2, n3]
    resources:
      - ocf: heartbeat:MailTo
        name: mail
        params:
          email: "root@example.com"
        start_timeout: 1m
        stop_timeout: 1m
# not imported: dlm_clone
