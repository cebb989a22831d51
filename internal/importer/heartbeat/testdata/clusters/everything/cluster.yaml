# Generated from Heartbeat's ha.cf and haresources by picket import heartbeat.
# Review this file, then run:
#   picket init --cluster linux-ha --name alpha --link eth0=ADDRESS --link eth1=ADDRESS --link eth2=ADDRESS --link eth3=ADDRESS
#   picket join ADDRESS --token-file - --name beta --link eth0=ADDRESS --link eth1=ADDRESS --link eth2=ADDRESS --link eth3=ADDRESS
#   picket join ADDRESS --token-file - --name gamma --link eth0=ADDRESS --link eth1=ADDRESS --link eth2=ADDRESS --link eth3=ADDRESS
#   picket apply --dry-run FILE
cluster: linux-ha
timing: default
connectivity: {ping: [10.0.0.1, "fd00::1"]}
nodes:
  alpha: {} # add a fence device
  beta: {} # add a fence device
  gamma: {} # add a fence device
groups:
  # haresources:1: alpha 10.0.0.100/24/eth0 Filesystem::/home::/srv/home::none::bind own::a::b,c::"d" LVM::vg0 Filesystem::nas:/export/home::/srv/nfs::nfs4::vers=4.2,hard ours
  ours:
    nodes: [alpha, beta, gamma]
    # Heartbeat had no start or stop timeout. An operation that hangs blocks the service until its
    # timeout expires, so reduce these values in all groups to your worst-case times.
    start_timeout: 10m
    stop_timeout: 10m
    resources:
      - ip: 10.0.0.100/24
        interface: eth0
      - ocf: heartbeat:Filesystem
        name: srv-home
        params: {device: /home, directory: /srv/home, fstype: none, options: bind}
      - script: /etc/ha.d/resource.d/own
        style: heartbeat
        args: [a, "b,c", d]
      - script: /etc/ha.d/resource.d/LVM
        style: heartbeat
        args: [vg0]
      - filesystem: /srv/nfs
        device: "nas:/export/home"
        type: nfs4
        options: "vers=4.2,hard"
      - script: /etc/init.d/ours
        style: lsb
