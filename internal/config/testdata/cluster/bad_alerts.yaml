cluster: prod
nodes: {node1: {}}
groups:
  web:
    nodes: [node1]
    resources:
      - {ip: 192.168.60.200/24, interface: eth0}
alerts:
  - mail: admin
    severity: high
  - mail: {to: ann@example.org, server: mail.example.org, user: picket, password: canary}
  - mail: {to: ann@example.org, server: mail.example.org, user: picket, password_file: /etc/picket/mail.secret, tls: none}
  - mail: {server: mail.example.org}
  - mail: "ann@example.org\r\nBcc: eve@example.org"
  - webhook: https://picket:canary@example.org/hook
  - webhook: "https://example.org/hook?token=canary"
  - webhook: {url: https://example.org/hook, headers: "Authorization: canary"}
  - webhook: ftp://example.org
  - program: alert_file.sh
  - program: /bin/true
    params: {community: canary, PICKET_alert_id: x, "a b": c}
  - mail: a@example.org
    webhook: https://example.org/hook
  - email: a@example.org
  - to: [a@example.org]
  - rcd: /etc/ha.d/rc.d
    timeout: 3s
