# Merge these settings into your Prometheus configuration to monitor picket clusters. On every node, add an address that
# only Prometheus can reach to /etc/picket/node.yaml, then run "picket reload":
#
#   metrics: 192.168.60.11:6941
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - /usr/share/picket/monitoring/picket.rules.yml

alerting:
  alertmanagers: # see alertmanager.yml
    - static_configs:
        - targets: ["localhost:9093"]

scrape_configs:
  - job_name: picket # the alerting rules depend on this name
    static_configs:
      - targets: ["192.168.60.11:6941"]
        labels: {cluster: prod, instance: node1} # instance: the node's name in the cluster
      - targets: ["192.168.60.12:6941"]
        labels: {cluster: prod, instance: node2}
      - targets: ["192.168.60.13:6941"]
        labels: {cluster: prod, instance: node3}
