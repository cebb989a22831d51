# Prometheus alerting rules for picket clusters (add this file to rule_files). Each root cause raises one alert, and its
# consequences raise none. Critical alerts should page somebody; warnings can wait until working hours. The target label
# "cluster" identifies the cluster and "instance" identifies the node. See prometheus.yml and alertmanager.yml.
#
# The rules are in one group, because each rule depends on the earlier ones.
groups:
  - name: picket
    rules:
      # The recording rules follow the leader's metrics. While there is no leader, they keep their last values, so that an
      # election neither resolves an alert nor restarts its timer.
      - record: picket:unled
        expr: count by (cluster) (up{job="picket"}) unless on (cluster) picket_leader == 1

      # The leader's last report is too old to start a new alert.
      - record: picket:blind
        expr: picket:unled unless on (cluster) max_over_time(picket_leader[45s]) == 1

      - record: picket:node_down
        expr: >-
          max by (cluster, node) (
            picket_node_state{state=~"lost|fencing|fenced|joining"} == 1 and on (cluster, instance) picket_leader == 1
          )
          or picket:node_down and on (cluster) picket:unled

      - record: picket:node_left
        expr: >-
          max by (cluster, node) (picket_node_state{state="left"} == 1 and on (cluster, instance) picket_leader == 1)
          or picket:node_left and on (cluster) picket:unled

      - record: picket:device_ok
        expr: min by (cluster, node, device) (picket_fence_device_ok) or picket:device_ok and on (cluster) picket:unled

      - record: picket:service_down
        expr: >-
          max by (cluster, group) (picket_group_trouble{state=~"down|unknown"} == 1)
          or picket:service_down and on (cluster) picket:unled

      # A slow requested stop looks like this, so PicketServiceDown waits four minutes longer.
      - record: picket:service_briefly_unknown
        expr: max by (cluster, group) (picket_group_trouble{state="unknown"} == 1) unless picket:service_down offset 4m

      - record: picket:service_in_danger
        expr: >-
          max by (cluster, group) (picket_group_trouble{state="danger"} == 1)
          or picket:service_in_danger and on (cluster) picket:unled

      # A leader that runs version 0.1.0 exports neither causes nor conditions.
      - record: picket:old_leader
        expr: picket_leader == 1 unless on (cluster, instance) picket_leader_elections_total

      - record: picket:cause
        expr: >-
          max by (cluster, group, node) (
            picket_group_trouble_cause
            or picket_group_owner and on (cluster, instance) picket:old_leader and on (cluster, node) picket:node_down
            or picket:service_in_danger * on (cluster) group_left (node) topk by (cluster) (1, picket:node_down or picket:node_left)
              and on (cluster) picket:old_leader
          )
          or picket:cause and on (cluster) picket:unled

      - record: picket:services_held
        expr: count by (cluster, node) (picket:cause and on (cluster, group) picket:service_down)

      - record: picket:fault
        expr: >-
          max by (cluster, subject) (
            picket_condition{code!~"COPY_(BEHIND|FAILED|FIRST)"}
            or picket_cluster_state{state="degraded"} == 1 and on (cluster, instance) picket:old_leader
              unless on (cluster) (picket:node_down or picket:node_left or picket:service_down)
          )
          or picket:fault and on (cluster) picket:unled

      - record: picket:copy_lacks
        expr: >-
          max by (cluster, group, node) (picket_copy_complete == 0)
          or picket:copy_lacks and on (cluster) picket:unled

      # The initial synchronization of a replica is allowed 12 hours.
      - record: picket:copy_out
        expr: >-
          count by (cluster, group, node) (
            picket_copy_behind_seconds
            or picket_copy_state{state=~"failed|lost"} == 1
            or picket:copy_lacks and picket:copy_lacks offset 12h
          )
          or picket:copy_out and on (cluster) picket:unled

      # In an alert with two "or" branches, the first branch starts the alert, unless another alert reports its cause. The
      # second keeps it firing until the fault has been absent for a minute, because a new leader needs a few seconds to
      # detect the fault, and the alert must not be resolved in that gap.
      - alert: PicketClusterSilent
        expr: max by (cluster) (up{job="picket"}) == 0 unless on (cluster) ALERTS{alertname="PicketNoLeader", alertstate="firing"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot reach any node of cluster {{ $labels.cluster }}"
          description: >-
            Either all nodes are down, or the network between them and Prometheus has failed. The services may still be
            running. Test them from a client, then run "picket status" on a node.

      - alert: PicketNoLeader
        expr: >-
          max by (cluster) (picket_leader_known) == 0
          or max by (cluster) (ALERTS{alertname="PicketNoLeader", alertstate="firing"})
            and on (cluster) up{job="picket"} unless on (cluster) picket_leader_known == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ with printf "up{job='picket',cluster=%q} == 0" $labels.cluster | query | sortByLabel "instance" }}
            {{- range $i, $n := . }}{{ if $i }}, {{ end }}{{ $n.Labels.instance }}{{ end }} down: no
            {{- else }}No{{ end }} leader in cluster {{ $labels.cluster }}, failover and fencing are unavailable
          description: >-
            A majority of the voters are down or cannot reach each other, so no service can move to another node. Restore
            nodes or network links until "picket status" shows quorum.

      - alert: PicketServicesHeld
        expr: >-
          picket:services_held unless on (cluster) picket:blind
          or max_over_time(picket:services_held[1m]) and on (cluster, node) ALERTS{alertname="PicketServicesHeld", alertstate="firing"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.node }} of cluster {{ $labels.cluster }} is down, and {{ $value }} service{{ if gt $value 1.0 }}s{{ end }} cannot fail over
          description: >-
            Either fencing of {{ $labels.node }} has not been confirmed, or no other node may run its services. Check the machine.
            Run "picket status" on any node to see which services are blocked and how to unblock them.

      - alert: PicketServiceDown
        expr: >-
          picket:service_down unless on (cluster) picket:blind unless on (cluster, group) (picket:cause or picket:service_briefly_unknown)
          or max_over_time(picket:service_down[1m]) and on (cluster, group) ALERTS{alertname="PicketServiceDown", alertstate="firing"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.group }} is down or not responding in cluster {{ $labels.cluster }}"
          description: 'Run "picket status" on any node. Its first lines show the cause and the next step.'

      - alert: PicketNodeDown
        expr: >-
          max_over_time(picket:node_down[1m]) unless on (cluster) picket:blind
            unless on (cluster, node) ALERTS{alertname="PicketServicesHeld", alertstate="firing"}
          or max_over_time(picket:node_down[1m]) and on (cluster, node) ALERTS{alertname="PicketNodeDown", alertstate="firing"}
        for: 6m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} of cluster {{ $labels.cluster }} is down"
          description: >-
            No service is blocked by this node. Run "picket why {{ $labels.node }}" to see its state and whether it has been fenced.
            Repair it before another node fails.

      - alert: PicketNodeStaysAway
        expr: >-
          max_over_time(picket:node_left[1m]) unless on (cluster) picket:blind
            unless on (cluster, node) ALERTS{alertname="PicketServicesHeld", alertstate="firing"}
          or max_over_time(picket:node_left[1m]) and on (cluster, node) ALERTS{alertname="PicketNodeStaysAway", alertstate="firing"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} of cluster {{ $labels.cluster }} was stopped and has not returned"
          description: >-
            The node has been stopped for longer than a reboot takes. Check that it has booted, then run
            "systemctl status picket" on {{ $labels.node }}.

      # A new leader exports no result for a device until it has checked the device.
      - alert: PicketFenceDeviceFails
        expr: >-
          last_over_time(picket:device_ok[5m]) == 0 unless on (cluster) picket:blind
            unless on (cluster, node) (picket:node_down or picket:node_left or picket:services_held)
          or last_over_time(picket:device_ok[5m]) == 0
            and on (cluster, node, device) ALERTS{alertname="PicketFenceDeviceFails", alertstate="firing"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Fence device {{ $labels.device }} of {{ $labels.node }} in cluster {{ $labels.cluster }} is failing its checks"
          description: >-
            If {{ $labels.node }} fails now, the failover of its services may be blocked. Run "picket fence devices" to see the
            error. After fixing it, run "picket fence test {{ $labels.node }}".

      - alert: PicketCopyOut
        expr: >-
          max_over_time(picket:copy_out[1m]) unless on (cluster) picket:blind unless on (cluster, group) picket:service_down
            unless on (cluster, node) (picket:node_down or picket:node_left)
          or max_over_time(picket:copy_out[1m]) and on (cluster, group, node) ALERTS{alertname="PicketCopyOut", alertstate="firing"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.group }} of cluster {{ $labels.cluster }} cannot fail over to {{ $labels.node }}"
          description: >-
            The replica on {{ $labels.node }} is out of sync or has failed. Run "picket why {{ $labels.group }}" to see the cause and
            the replication progress.

      - alert: PicketServiceInDanger
        expr: >-
          max_over_time(picket:service_in_danger[1m]) unless on (cluster) picket:blind
            unless on (cluster, group) (picket:cause or picket:copy_lacks or picket:copy_out)
          or max_over_time(picket:service_in_danger[1m])
            and on (cluster, group) ALERTS{alertname="PicketServiceInDanger", alertstate="firing"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.group }} of cluster {{ $labels.cluster }} would not survive another failure"
          description: 'Run "picket status" on any node. Its first lines show what prevents a failover.'

      # Each node, link and group is timed separately, so that consecutive standby periods of different nodes do not add up.
      - alert: PicketDegraded
        expr: >-
          max_over_time(picket:fault[1m]) unless on (cluster) picket:blind unless on (cluster, subject) (
            label_replace(ALERTS{alertname=~"Picket.+", node!=""}, "subject", "$1", "node", "(.+)")
            or label_replace(ALERTS{alertname=~"Picket.+", group!=""} or picket:service_down, "subject", "$1", "group", "(.+)")
          )
          or max_over_time(picket:fault[1m]) and on (cluster, subject) ALERTS{alertname="PicketDegraded", alertstate="firing"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }} has been degraded for an hour{{ with $labels.subject }}: check {{ . }}{{ end }}
          description: >-
            Typical causes are a failed link, low disk space, clock skew, or a node that was left on standby. Run
            "picket status" on any node to see the cause and the next step.

      - alert: PicketMetricsMissing
        expr: >-
          (up{job="picket"} == 0 or on (cluster, instance) picket_core_answers == 0)
          unless on (cluster, instance) (
            (
              label_replace(picket:node_down or picket:node_left, "instance", "$1", "node", "(.+)")
              or up{job="picket"} and on (cluster) ALERTS{alertname=~"PicketNoLeader|PicketClusterSilent", alertstate="firing"}
            )
            unless on (cluster, instance) ALERTS{alertname="PicketMetricsMissing", alertstate="firing"}
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Metrics from {{ $labels.instance }} of cluster {{ $labels.cluster }} are missing"
          description: >-
            The cluster does not report this node as down, but Prometheus cannot collect its metrics. On {{ $labels.instance }}, check
            the "metrics" key in /etc/picket/node.yaml and the firewall.

      # Maintenance on a node hands over the leadership up to twice. Handovers are not elections, and raise this alert only
      # if there are more than a rolling upgrade and a downgrade would cause.
      - alert: PicketLeaderChanges
        expr: >-
          sum by (cluster) (round(increase(picket_leader_elections_total[1h]))) > 3
          or max by (cluster) (round(increase(picket_leader_changes_total[1h])))
            > 4 * max by (cluster) (max_over_time(picket_quorum_voters[1h]))
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has changed its leader repeatedly in the last hour"
          description: >-
            Typical causes are packet loss, slow disks, or machines that are too busy for the timing profile. Run
            "picket doctor" on every node, and see docs/timing.md.

      - alert: PicketNotWatched
        expr: absent(up{job="picket"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus is not scraping any picket node"
          description: 'The scrape job "picket" is missing or has no targets. See prometheus.yml, which is shipped with these rules.'
