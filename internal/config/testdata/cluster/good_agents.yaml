cluster: prod
nodes: {node1: {}, node2: {}}
groups:
  web:
    nodes: [node1, node2]
    resources:
      - script: /etc/init.d/foo
      - script: /etc/ha.d/resource.d/drbddisk
        args: [r0]
      - script: /etc/picket/scripts/bar
        style: heartbeat
        args: [a b, "7"]
        monitor: {interval: 10s}
      - ocf: heartbeat:apache
        params: {configfile: /etc/apache2/apache2.conf, port: 8080, testregex: "^ok: yes"}
      - ocf: heartbeat:mysql
        name: db2
        params:
          binary: /usr/sbin/mysqld
          enable_creation: true
          test_passwd:
            file: /etc/picket/mysql.secret
      - ocf: heartbeat:mysql
