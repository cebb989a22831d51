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
  - webhook: {url_file: /etc/picket/slack.url, format: slack}
    link: https://picket.example.org/
  - webhook: {url: https://example.org/v2/enqueue, format: pagerduty, routing_key_file: /etc/picket/web.key}
  - webhook: {url: https://example.org/v2/enqueue, format: pagerduty, routing_key_file: /etc/picket/db.key}
  - webhook: {url: https://example.org/hook, format: picket}
  - webhook: https://hooks.slack.com/services/T/B/x # picket: literal
  - webhook: {url: "https://a.westeurope.logic.azure.com/workflows/1/triggers/manual/paths/invoke?sig=x", format: teams} # picket: literal
  - webhook: https://events.eu.pagerduty.com/v2/enqueue
  - webhook: http://example.org:9093/api/v2/alerts
  - webhook: https://ntfy.sh/topic # picket: literal
  - mail: {to: ann@example.org, from: picket@node1}
