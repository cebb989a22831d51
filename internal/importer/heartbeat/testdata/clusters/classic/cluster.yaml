# Generated from Heartbeat's ha.cf and haresources by picket import heartbeat.
# Review this file, then run:
#   picket init --cluster picket --name web1 --link eth1=ADDRESS --link eth0=ADDRESS
#   picket join ADDRESS --token-file - --name web2 --link eth1=ADDRESS --link eth0=ADDRESS
#   picket join ADDRESS --token-file - --name witness --role witness --link IF=ADDRESS
#   picket apply --dry-run FILE
cluster: picket
timing: default
connectivity: {ping: [{name: gateways, any: [10.8.0.1, 10.8.0.2]}]}
nodes:
  web1:
    fence:
      - watchdog: {}
  web2:
    fence:
      - watchdog: {}
groups:
  # haresources:2: web1.example.com IPaddr2::10.8.0.100/24/eth0:0/10.8.0.255 drbddisk::shop Filesystem::/dev/drbd0::/srv/shop::ext4::noatime,nodev mysqld httpd
  httpd:
    nodes: [web1, web2]
    # Heartbeat had no start or stop timeout. An operation that hangs blocks the service until its
    # timeout expires, so reduce these values in all groups to your worst-case times.
    start_timeout: 10m
    stop_timeout: 10m
    resources:
      - ip: 10.8.0.100/24
        interface: eth0
      - drbd: shop
      - filesystem: /srv/shop
        device: /dev/drbd0
        type: ext4
        options: "noatime,nodev"
      - script: /etc/init.d/mysqld
        style: lsb
      - script: /etc/init.d/httpd
        style: lsb
  # haresources:6: WEB2.example.com IPaddr::10.8.0.101/255.255.255.0/eth0 IPv6addr::fd00:8::101/64/eth0 Filesystem::-Lspool::/srv/spool::xfs MailTo::root@example.com::spool
  spool:
    nodes: [web2, web1]
    start_timeout: 10m
    stop_timeout: 10m
    resources:
      - ip: 10.8.0.101/24
        interface: eth0
      - ip: "fd00:8::101/64"
        interface: eth0
      - filesystem: /srv/spool
        device: LABEL=spool
        type: xfs
alerts:
  - mail: ["root@example.com"]
    groups: [spool]
