# Alertmanager configuration that sends one message for each cause that picket.rules.yml detects, and one when it is
# resolved. Fill in your mail relay and addresses, or merge the route and the inhibition rule into your configuration.
global:
  smtp_smarthost: localhost:25
  smtp_from: alertmanager@example.org
  smtp_require_tls: false # the relay is on this machine

route:
  receiver: picket-day
  group_by: [cluster, alertname] # send one message for services or fence devices that fail together
  group_wait: 30s
  group_interval: 1m
  repeat_interval: 24h
  routes:
    - matchers: ['alertname="PicketKeepalive"']
      receiver: picket-keepalive
      repeat_interval: 1m
    - matchers: ['severity="critical"']
      receiver: picket-night

# Without a leader, these warnings are stale. They resolve no earlier than a minute after a leader returns. Do not inhibit
# an alert that can resolve while inhibited: Alertmanager would drop the resolution and treat the next firing as a repeat.
inhibit_rules:
  - source_matchers: ['alertname=~"PicketNoLeader|PicketClusterSilent"']
    target_matchers: ['alertname=~"PicketNodeDown|PicketNodeStaysAway|PicketServiceInDanger|PicketDegraded"']
    equal: [cluster]

receivers:
  - name: picket-keepalive # add the webhook of your dead man's switch, with send_resolved: false
  - name: picket-night
    email_configs:
      - &mail
        to: oncall@example.org
        send_resolved: true
        headers:
          # The subject starts with the cause. The same template works as the title for other kinds of receivers.
          Subject: >-
            {{ $list := or .Alerts.Firing .Alerts }}{{ if eq .Status "resolved" }}Resolved: {{ end }}
            {{- (index $list 0).Annotations.summary }}{{ with slice $list 1 }} (and {{ len . }} more){{ end }}
        html: ""
        text: |-
          {{ range .Alerts.Firing }}{{ .Annotations.summary }}.
          {{ .Annotations.description }}

          {{ end }}{{ range .Alerts.Resolved }}Resolved: {{ .Annotations.summary }}.
          {{ end }}
  - name: picket-day
    email_configs:
      - <<: *mail
        to: admins@example.org
