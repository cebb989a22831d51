cluster: prod
nodes: {node1: {}, node2: {}}
groups:
  web:
    nodes: [node1, node2]
    resources:
      - script: /tmp/evil
      - script: /etc/init.d/../../tmp/evil
      - script: /etc/init.d/foo
        args: [r0]
      - script: /etc/init.d/foo
        style: sysv
      - script: /etc/init.d/foo
        interface: eth0
      - ocf: apache
      - ocf: heartbeat:../../../bin/sh
      - ocf: heartbeat:mysql
        params: {monitor_password: canary1, "bad name": x, CRM_meta_timeout: 1, list: [a], rel: {file: etc/x}, empty: {}}
      - ocf: heartbeat:mysql
        name: a:b
      - ocf: heartbeat:Dummy
        style: lsb
      - ocf: heartbeat:Dummy
        script: /etc/init.d/foo
