# Generated from Heartbeat's ha.cf and haresources by picket import heartbeat.
# Review this file, then run:
#   picket init --cluster picket --name ken3 --link eth0=ADDRESS
#   picket join ADDRESS --token-file - --name kathy --link eth0=ADDRESS
#   picket join ADDRESS --token-file - --name witness --role witness --link IF=ADDRESS
#   picket apply --dry-run FILE
cluster: picket
timing: default
heartbeat: {initial_dead: 2m}
nodes:
  ken3:
    fence:
      - watchdog: {}
  kathy:
    fence:
      - watchdog: {}
groups:
  # haresources:1: ken3 135.9.216.110
  group1:
    nodes: [ken3, kathy]
    failback: true
    resources:
      - ip: 135.9.216.110 # add the prefix length (--bits) and the network interface (--interface)
  # haresources:2: kathy 135.9.216.111 http
  http:
    nodes: [kathy, ken3]
    failback: true
    # Heartbeat had no start or stop timeout. An operation that hangs blocks the service until its
    # timeout expires, so reduce these values in all groups to your worst-case times.
    start_timeout: 10m
    stop_timeout: 10m
    resources:
      - ip: 135.9.216.111 # add the prefix length (--bits) and the network interface (--interface)
      - script: /etc/init.d/http
        style: lsb
  # haresources:3: ken3 135.9.216.3/28/eth0/135.9.216.12 httpd
  httpd:
    nodes: [ken3, kathy]
    failback: true
    with: group1
    after: group1
    start_timeout: 10m
    stop_timeout: 10m
    resources:
      - ip: 135.9.216.3/28
        interface: eth0
      - script: /etc/init.d/httpd
        style: lsb
  # haresources:4: ken3 10.0.0.170 Filesystem::/dev/sda1::/data1::ext2
  data1:
    nodes: [ken3, kathy]
    failback: true
    with: group1
    after: httpd
    start_timeout: 1h
    stop_timeout: 10m
    resources:
      - ip: 10.0.0.170 # add the prefix length (--bits) and the network interface (--interface)
      - filesystem: /data1
        device: /dev/sda1
        type: ext2
        fsck: preen
  # haresources:5: kathy 10.0.0.171 Filesystem::nas:/export/home::/data2::nfs::hard,intr Filesystem::/dev/sdc1::/data3
  data3:
    nodes: [kathy, ken3]
    failback: true
    with: http
    after: http
    start_timeout: 10m
    stop_timeout: 10m
    resources:
      - ip: 10.0.0.171 # add the prefix length (--bits) and the network interface (--interface)
      - filesystem: /data2
        device: "nas:/export/home"
        type: nfs
        options: "hard,intr"
      - filesystem: /data3 # add the file system type, such as 'type: ext4' (see 'blkid /dev/sdc1')
        device: /dev/sdc1
