# Generated from a Pacemaker configuration by picket import pacemaker.
# Review this file, then run:
#   picket init --cluster shop --name alice --link IF=ADDRESS
#   picket join ADDRESS --token-file - --name bob --link IF=ADDRESS
#   picket join ADDRESS --token-file - --name witness --role witness --link IF=ADDRESS
#   picket apply --dry-run FILE
cluster: shop
timing: default
connectivity: {ping: [192.168.60.1, 192.168.60.2], damping: 5s}
nodes:
  alice:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.101 -U picket -f /etc/picket/alice.bmc
  bob:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.102 -U picket -f /etc/picket/bob.bmc -L ADMINISTRATOR
groups:
  g-mysql:
    nodes: [alice, bob]
    restarts: 2 in 10m
    resources:
      - drbd: mysql
      - filesystem: /srv/mysql
        device: /dev/drbd0
        type: ext4
        options: "noatime,data=ordered"
        start_timeout: 1m
        stop_timeout: 1m
        monitor: {interval: 20s, timeout: 40s}
      - ip: 192.168.60.200/24
        interface: eth0
      - ocf: heartbeat:mysql
        name: mysql
        params:
          config: /srv/mysql/my.cnf
          datadir: /srv/mysql/data
          test_passwd: {file: /etc/picket/mysql.test-passwd}
          test_user: monitor
        start_timeout: 2m
        stop_timeout: 2m
        monitor: {interval: 20s, timeout: 30s, depth: [{depth: 10, interval: 2m, timeout: 30s}]}
