cluster: prod
nodes: {node1: {}}
groups:
  web:
    nodes: [node1]
    resources:
      - {ip: 192.168.60.200/24, interface: eth0}
alerts:
  - webhook: {url: https://example.org/a, format: Slack}
  - webhook: {url: https://example.org/b, format: discord}
  - webhook: https://example.org/c
    format: slack
  - webhook: {format: pagerduty, routing_key_file: /etc/picket/pagerduty.key}
  - webhook: {url: https://example.org/v2/enqueue, format: pagerduty}
  - webhook: {url: https://example.org/v2/enqueue, format: pagerduty, routing_key: canary}
  - webhook: {url: https://example.org/d, routing_key_file: /etc/picket/pagerduty.key}
  - webhook: {url: "http://example.org:9093", format: alertmanager}
  - webhook: {url: "http://example.org:9093/api/v1/alerts", format: alertmanager}
  - webhook: {url: https://ntfy.example.org/, format: ntfy}
  - webhook: {url: https://hooks.slack.com/services/T/B/canary, formt: slack}
  - mail: ann@example.org
    link: "https://192.168.60.11:6942/#canary"
  - mail: bob@example.org
    link: node1
