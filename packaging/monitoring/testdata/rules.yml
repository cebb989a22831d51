# Expected alerts for three-node clusters. Run with: promtool test rules.
rule_files: [../picket.rules.yml]
evaluation_interval: 15s
tests:
  - name: a takeover of half a minute wakes nobody
    interval: 15s
    input_series:
      - {series: 'up{job="picket",cluster="prod",instance="node1"}', values: 1x400}
      - {series: 'up{job="picket",cluster="prod",instance="node2"}', values: 1x400}
      - {series: 'up{job="picket",cluster="prod",instance="node3"}', values: 1x400}
      - {series: 'picket_leader{job="picket",cluster="prod",instance="node1"}', values: 1x400}
      - {series: 'picket_leader{job="picket",cluster="prod",instance="node2"}', values: 0x400}
      - {series: 'picket_leader_known{job="picket",cluster="prod",instance="node1"}', values: 1x400}
      - {series: 'picket_group_trouble{job="picket",cluster="prod",instance="node1",group="web",state="down"}', values: 0x4 1x1 0x400}
    alert_rule_test:
      - {eval_time: 1m30s, alertname: PicketServiceDown}
      - {eval_time: 30m, alertname: PicketServiceDown}
      - {eval_time: 30m, alertname: PicketNoLeader}
      - {eval_time: 30m, alertname: PicketClusterSilent}
      - {eval_time: 30m, alertname: PicketNotWatched}
      - {eval_time: 30m, alertname: PicketMetricsMissing}

  - name: a node dies and what it had is held, under a leader of 0.1.0; that is one alert although two nodes tell of it
    interval: 15s
    input_series:
      - {series: 'up{job="picket",cluster="prod",instance="node1"}', values: 1x400}
      - {series: 'up{job="picket",cluster="prod",instance="node2"}', values: 1x400}
      - {series: 'up{job="picket",cluster="prod",instance="node3"}', values: 1x4 0x400}
      - {series: 'picket_leader{job="picket",cluster="prod",instance="node1"}', values: 1x400}
      - {series: 'picket_leader{job="picket",cluster="prod",instance="node2"}', values: 0x400}
      - {series: 'picket_leader_known{job="picket",cluster="prod",instance="node1"}', values: 1x400}
      - {series: 'picket_node_state{job="picket",cluster="prod",instance="node1",node="node3",state="lost"}', values: 0x4 1x1 0x400}
      - {series: 'picket_node_state{job="picket",cluster="prod",instance="node1",node="node3",state="fencing"}', values: 0x6 1x400}
      - {series: 'picket_node_state{job="picket",cluster="prod",instance="node2",node="node3",state="fencing"}', values: 0x6 1x400}
      - {series: 'picket_fences_open{job="picket",cluster="prod",instance="node1"}', values: 0x4 1x400}
      - {series: 'picket_fences_open{job="picket",cluster="prod",instance="node2"}', values: 0x4 1x400}
      - {series: 'picket_group_trouble{job="picket",cluster="prod",instance="node1",group="web",state="down"}', values: 0x4 1x400}
      - {series: 'picket_group_owner{job="picket",cluster="prod",instance="node1",group="web",node="node3"}', values: 1x400}
      - {series: 'picket_fence_device_ok{job="picket",cluster="prod",instance="node1",node="node3",device="ipmi-1"}', values: 0x400}
      - {series: 'picket_cluster_state{job="picket",cluster="prod",instance="node1",state="degraded"}', values: 0x4 1x400}
    alert_rule_test:
      - eval_time: 20m
        alertname: PicketServicesHeld
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod, node: node3}
            exp_annotations:
              summary: node3 of cluster prod is down, and 1 service cannot fail over
              description: >-
                Either fencing of node3 has not been confirmed, or no other node may run its services. Check the machine.
                Run "picket status" on any node to see which services are blocked and how to unblock them.
      - {eval_time: 20m, alertname: PicketServiceDown}
      - {eval_time: 20m, alertname: PicketNodeDown}
      - {eval_time: 20m, alertname: PicketFenceDeviceFails}
      - {eval_time: 20m, alertname: PicketMetricsMissing}
      - {eval_time: 20m, alertname: PicketClusterSilent}
      - {eval_time: 80m, alertname: PicketDegraded}

  - name: a dead node, a service, a fence device and a link, which have nothing to do with each other
    interval: 15s
    input_series:
      - {series: 'up{job="picket",cluster="prod",instance="node1"}', values: 1x400}
      - {series: 'picket_leader{job="picket",cluster="prod",instance="node1"}', values: 1x400}
      - {series: 'picket_leader_elections_total{job="picket",cluster="prod",instance="node1"}', values: 1x400}
      - {series: 'picket_node_state{job="picket",cluster="prod",instance="node1",node="node3",state="fenced"}', values: 1x400}
      - {series: 'picket_group_trouble{job="picket",cluster="prod",instance="node1",group="web",state="down"}', values: 1x400}
      - {series: 'picket_fence_device_ok{job="picket",cluster="prod",instance="node1",node="node2",device="ipmi-1"}', values: 0x400}
      - {series: 'picket_condition{job="picket",cluster="prod",instance="node1",code="LINK_DEAD",subject="node2:eth1"}', values: 1x400}
    alert_rule_test:
      - eval_time: 20m
        alertname: PicketServiceDown
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod, group: web}
            exp_annotations:
              summary: web is down or not responding in cluster prod
              description: >-
                Run "picket status" on any node. Its first lines show the cause and the next step.
      - eval_time: 20m
        alertname: PicketNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod, node: node3}
            exp_annotations:
              summary: node3 of cluster prod is down
              description: >-
                No service is blocked by this node. Run "picket why node3" to see its state and whether it has been fenced.
                Repair it before another node fails.
      - eval_time: 20m
        alertname: PicketFenceDeviceFails
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod, node: node2, device: ipmi-1}
            exp_annotations:
              summary: Fence device ipmi-1 of node2 in cluster prod is failing its checks
              description: >-
                If node2 fails now, the failover of its services may be blocked. Run "picket fence devices" to see the
                error. After fixing it, run "picket fence test node2".
      - eval_time: 80m
        alertname: PicketDegraded
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod, subject: "node2:eth1"}
            exp_annotations:
              summary: "Cluster prod has been degraded for an hour: check node2:eth1"
              description: >-
                Typical causes are a failed link, low disk space, clock skew, or a node that was left on standby. Run
                "picket status" on any node to see the cause and the next step.

  - name: two of three nodes are dead
    interval: 15s
    input_series:
      - {series: 'up{job="picket",cluster="prod",instance="node1"}', values: 1x40}
      - {series: 'up{job="picket",cluster="prod",instance="node2"}', values: 0x40}
      - {series: 'up{job="picket",cluster="prod",instance="node3"}', values: 0x40}
      - {series: 'picket_leader_known{job="picket",cluster="prod",instance="node1"}', values: 0x40}
    alert_rule_test:
      - eval_time: 2m
        alertname: PicketNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod}
            exp_annotations:
              summary: "node2, node3 down: no leader in cluster prod, failover and fencing are unavailable"
              description: >-
                A majority of the voters are down or cannot reach each other, so no service can move to another node.
                Restore nodes or network links until "picket status" shows quorum.

  - name: one exporter is gone, and its node is not
    interval: 15s
    input_series:
      - {series: 'up{job="picket",cluster="prod",instance="node1"}', values: 1x400}
      - {series: 'up{job="picket",cluster="prod",instance="node2"}', values: 0x400}
      - {series: 'picket_core_answers{job="picket",cluster="prod",instance="node1"}', values: 0x400}
      - {series: 'picket_leader_known{job="picket",cluster="prod",instance="node1"}', values: 1x400}
    alert_rule_test:
      - eval_time: 20m
        alertname: PicketMetricsMissing
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod, instance: node2, job: picket}
            exp_annotations:
              summary: Metrics from node2 of cluster prod are missing
              description: >-
                The cluster does not report this node as down, but Prometheus cannot collect its metrics. On node2, check
                the "metrics" key in /etc/picket/node.yaml and the firewall.
          - exp_labels: {severity: warning, cluster: prod, instance: node1, job: picket}
            exp_annotations:
              summary: Metrics from node1 of cluster prod are missing
              description: >-
                The cluster does not report this node as down, but Prometheus cannot collect its metrics. On node1, check
                the "metrics" key in /etc/picket/node.yaml and the firewall.

  - name: three clusters; one is silent, one has no leader, which changed often before, and one has a service in danger
    interval: 15s
    input_series:
      - {series: 'up{job="picket",cluster="prod",instance="node1"}', values: 0x400}
      - {series: 'up{job="picket",cluster="prod",instance="node2"}', values: 0x400}
      - {series: 'up{job="picket",cluster="test",instance="node1"}', values: 1x400}
      - {series: 'up{job="picket",cluster="test",instance="node2"}', values: 1x400}
      - {series: 'picket_leader_known{job="picket",cluster="test",instance="node1"}', values: 1x4 0x400}
      - {series: 'picket_leader_known{job="picket",cluster="test",instance="node2"}', values: 0x400}
      - {series: 'picket_leader_changes_total{job="picket",cluster="test",instance="node1"}', values: 0+1x8 8x400}
      - {series: 'picket_leader_changes_total{job="picket",cluster="test",instance="node2"}', values: 0+1x8 8x400}
      - {series: 'picket_leader_elections_total{job="picket",cluster="test",instance="node1"}', values: 0+1x4 4x400}
      - {series: 'picket_leader_elections_total{job="picket",cluster="test",instance="node2"}', values: 0+1x4 4x400}
      - {series: 'picket_group_trouble{job="picket",cluster="dev",instance="node1",group="db",state="danger"}', values: 1x400}
    alert_rule_test:
      - eval_time: 20m
        alertname: PicketClusterSilent
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod}
            exp_annotations:
              summary: Prometheus cannot reach any node of cluster prod
              description: >-
                Either all nodes are down, or the network between them and Prometheus has failed. The services may still be
                running. Test them from a client, then run "picket status" on a node.
      - {eval_time: 20m, alertname: PicketMetricsMissing}
      - eval_time: 20m
        alertname: PicketNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, cluster: test}
            exp_annotations:
              summary: No leader in cluster test, failover and fencing are unavailable
              description: >-
                A majority of the voters are down or cannot reach each other, so no service can move to another node.
                Restore nodes or network links until "picket status" shows quorum.
      - eval_time: 20m
        alertname: PicketLeaderChanges
        exp_alerts:
          - exp_labels: {severity: warning, cluster: test}
            exp_annotations:
              summary: Cluster test has changed its leader repeatedly in the last hour
              description: >-
                Typical causes are packet loss, slow disks, or machines that are too busy for the timing profile. Run
                "picket doctor" on every node, and see docs/timing.md.
      - eval_time: 20m
        alertname: PicketServiceInDanger
        exp_alerts:
          - exp_labels: {severity: warning, cluster: dev, group: db}
            exp_annotations:
              summary: db of cluster dev would not survive another failure
              description: >-
                Run "picket status" on any node. Its first lines show what prevents a failover.

  - name: Prometheus knows of no cluster at all
    interval: 15s
    input_series:
      - {series: 'up{job="other"}', values: 1x400}
    alert_rule_test:
      - eval_time: 20m
        alertname: PicketNotWatched
        exp_alerts:
          - exp_labels: {severity: warning, job: picket}
            exp_annotations:
              summary: Prometheus is not scraping any picket node
              description: >-
                The scrape job "picket" is missing or has no targets. See prometheus.yml, which is shipped with these rules.

  - name: a service in an unknown state pages only after five minutes
    interval: 15s
    input_series:
      - {series: 'up{job="picket",cluster="prod",instance="node1"}', values: 1x40}
      - {series: 'picket_leader{job="picket",cluster="prod",instance="node1"}', values: 1x40}
      - {series: 'picket_group_trouble{job="picket",cluster="prod",instance="node1",group="web",state="unknown"}', values: 0x3 1x36}
    alert_rule_test:
      - {eval_time: 5m45s, alertname: PicketServiceDown}
      - eval_time: 6m15s
        alertname: PicketServiceDown
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod, group: web}
            exp_annotations:
              summary: web is down or not responding in cluster prod
              description: 'Run "picket status" on any node. Its first lines show the cause and the next step.'
