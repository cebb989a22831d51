cluster: prod
nodes:
  node1: {fence: [{ipmitool: -I lanplus -H 10.20.30.101 -U admin -f /etc/picket/node1.bmc}]}
  node2: {fence: [{ipmitool: -I lanplus -H 10.20.30.102 -U admin -f /etc/picket/node2.bmc}]}
groups:
  web:
    nodes: [node1, node2]
    resources:
      - {ip: 192.168.60.200/24, interface: eth0}
alerts:
  - mail: admin@example.org
  - mail: {to: [ann@example.org, bob@example.org], from: picket@example.org, server: mail.example.org, user: picket, password_file: /etc/picket/mail.secret}
    severity: critical
    groups: web
  - mail: {to: ops@example.org, server: "mail.example.org:465"}
  - mail: root
  - webhook: https://example.org/hook
  - webhook: {url_file: /etc/picket/hook.url, header_file: /etc/picket/hook.secret}
  - program: /usr/share/pacemaker/alerts/alert_snmp.sh
    to: [192.168.1.2, 192.168.1.3]
    params: {trap_version: 2c, trap_community: {file: /etc/picket/community}}
    timeout: 10s
  - rcd: /etc/ha.d/rc.d
