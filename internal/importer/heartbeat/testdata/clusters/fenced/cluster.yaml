# Generated from Heartbeat's ha.cf and haresources by picket import heartbeat.
# Review this file, then run:
#   picket init --cluster prod-db --name db1 --link eth1=ADDRESS --link eth0=ADDRESS
#   picket join ADDRESS --token-file - --name db2 --link eth1=ADDRESS --link eth0=ADDRESS
#   picket join ADDRESS --token-file - --name witness --role witness --link IF=ADDRESS
#   picket apply --dry-run FILE
cluster: prod-db
timing: cautious
nodes:
  db1:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.101 -U admin -f /etc/picket/db1.bmc
      - watchdog: {}
  db2:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.102 -p 6230 -U root -f /etc/picket/db2.bmc -L ADMINISTRATOR
      - watchdog: {}
groups:
  # haresources:1: db1 10.8.0.50/24/eth0 Filesystem::-U0f1e2d3c-0000-4444-8888-aabbccddeeff::/var/lib/pgsql::ext4 postgresql
  postgresql:
    nodes: [db1, db2]
    failback: true
    # Heartbeat had no start or stop timeout. An operation that hangs blocks the service until its
    # timeout expires, so reduce these values in all groups to your worst-case times.
    start_timeout: 10m
    stop_timeout: 10m
    resources:
      - ip: 10.8.0.50/24
        interface: eth0
      - filesystem: /var/lib/pgsql
        device: UUID=0f1e2d3c-0000-4444-8888-aabbccddeeff
        type: ext4
      - script: /etc/init.d/postgresql
        style: lsb
