# Alerts on clusters of picket, for Prometheus (rule_files). One cause is one alert, and what follows from it raises no
# other. Severities: critical wakes somebody, warning can wait for the day. Clusters are told apart by the label "cluster"
# of their targets, and nodes by "instance": see prometheus.yml and alertmanager.yml here.
#
# The rules are one group, because each rests on those before it.
groups:
  - name: picket
    rules:
      # What is wrong, by the word of the leader. While none speaks, its last word stands: an election neither ends an
      # alert nor starts its time anew.
      - record: picket:unled
        expr: count by (cluster) (up{job="picket"}) unless on (cluster) picket_leader == 1

      # That word is too old for an alert to begin with it.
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
          max by (cluster, group) (picket_group_trouble{state="down"} == 1)
          or picket:service_down and on (cluster) picket:unled

      - record: picket:service_in_danger
        expr: >-
          max by (cluster, group) (picket_group_trouble{state="danger"} == 1)
          or picket:service_in_danger and on (cluster) picket:unled

      # A leader of 0.1.0 names neither causes nor conditions.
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

      # A first copy is no fault for half a day.
      - record: picket:copy_out
        expr: >-
          count by (cluster, group, node) (
            picket_copy_behind_seconds
            or picket_copy_state{state=~"failed|lost"} == 1
            or picket:copy_lacks and picket:copy_lacks offset 12h
          )
          or picket:copy_out and on (cluster) picket:unled

      # Where an alert has two halves, the first lets it begin, unless another alert tells its cause. The second keeps
      # it firing until the fault has been gone for a minute, whatever else happens: a new leader needs some seconds to
      # learn of it, and "resolved" must be true.
      - alert: PicketClusterSilent
        expr: max by (cluster) (up{job="picket"}) == 0 unless on (cluster) ALERTS{alertname="PicketNoLeader", alertstate="firing"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No node of cluster {{ $labels.cluster }} answers Prometheus"
          description: >-
            All of them are down, or the network between them and Prometheus is. Whether services run cannot be seen from
            here: ask a client of them, then a node: picket status.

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
            {{- else }}No{{ end }} node leads cluster {{ $labels.cluster }}, nothing is taken over or fenced
          description: >-
            Most voters cannot reach each other, or are down; services go on at most where they are. Bring back nodes or
            links until picket status shows a quorum.

      - alert: PicketServicesHeld
        expr: >-
          picket:services_held unless on (cluster) picket:blind
          or max_over_time(picket:services_held[1m]) and on (cluster, node) ALERTS{alertname="PicketServicesHeld", alertstate="firing"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.node }} of cluster {{ $labels.cluster }} is down, and {{ $value }} service{{ if gt $value 1.0 }}s{{ end }} with it
          description: >-
            No other node takes over: {{ $labels.node }} is not proven off, or no other may run them. Go and look at it. On
            any node, picket status says which services wait, and what ends that.

      - alert: PicketServiceDown
        expr: >-
          picket:service_down unless on (cluster) picket:blind unless on (cluster, group) picket:cause
          or max_over_time(picket:service_down[1m]) and on (cluster, group) ALERTS{alertname="PicketServiceDown", alertstate="firing"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.group }} is down on all nodes of cluster {{ $labels.cluster }}"
          description: "On any node: picket status. Its first lines say why, and what to do."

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
            No service waits for it. picket why {{ $labels.node }} says what is known, and whether it is proven off. Mend it
            before the next node fails.

      - alert: PicketNodeStaysAway
        expr: >-
          max_over_time(picket:node_left[1m]) unless on (cluster) picket:blind
            unless on (cluster, node) ALERTS{alertname="PicketServicesHeld", alertstate="firing"}
          or max_over_time(picket:node_left[1m]) and on (cluster, node) ALERTS{alertname="PicketNodeStaysAway", alertstate="firing"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} of cluster {{ $labels.cluster }} was stopped, and has not come back"
          description: "That is longer than a reboot takes. Look whether it has booted, then there: systemctl status picket."

      # A new leader says nothing of a device until it was checked.
      - alert: PicketFenceDeviceFails
        expr: >-
          last_over_time(picket:device_ok[5m]) == 0 unless on (cluster) picket:blind
            unless on (cluster, node) (picket:node_down or picket:node_left or picket:services_held)
          or last_over_time(picket:device_ok[5m]) == 0
            and on (cluster, node, device) ALERTS{alertname="PicketFenceDeviceFails", alertstate="firing"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.device }} cannot switch {{ $labels.node }} of cluster {{ $labels.cluster }} off"
          description: >-
            If that node dies now, its services may be held. picket fence devices says why; after mending it: picket fence
            test {{ $labels.node }}.

      - alert: PicketCopyOut
        expr: >-
          max_over_time(picket:copy_out[1m]) unless on (cluster) picket:blind unless on (cluster, group) picket:service_down
            unless on (cluster, node) (picket:node_down or picket:node_left)
          or max_over_time(picket:copy_out[1m]) and on (cluster, group, node) ALERTS{alertname="PicketCopyOut", alertstate="firing"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} cannot take {{ $labels.group }} of cluster {{ $labels.cluster }} over"
          description: "Its copy lacks writes, or has failed. picket why {{ $labels.group }} says why, and how far it has caught up."

      - alert: PicketServiceInDanger
        expr: >-
          max_over_time(picket:service_in_danger[1m]) unless on (cluster) picket:blind
            unless on (cluster, group) (picket:cause or picket:copy_lacks or picket:copy_out)
          or max_over_time(picket:service_in_danger[1m])
            and on (cluster, group) ALERTS{alertname="PicketServiceInDanger", alertstate="firing"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.group }} of cluster {{ $labels.cluster }} would not survive the next fault"
          description: "On any node: picket status. Its first lines say what is missing."

      # Each node, link and group has an hour of its own: nodes that are on standby in turn do not add up.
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
            Something has been wrong {{ with $labels.subject }}with {{ . }} {{ end }}in cluster {{ $labels.cluster }} for an hour
          description: >-
            A link, a disk that fills up, a clock, a node that is left on standby: picket status names it, with what to do.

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
          summary: "{{ $labels.instance }} of cluster {{ $labels.cluster }} does not say how it is"
          description: >-
            The cluster has not lost it: its daemon runs and cannot be asked. Look there at "metrics:" in
            /etc/picket/node.yaml, and at the firewall.

      # Work on a node hands the leadership over, up to twice. That is no election, and counts only where it is more than
      # an upgrade and the way back explain.
      - alert: PicketLeaderChanges
        expr: >-
          sum by (cluster) (round(increase(picket_leader_elections_total[1h]))) > 3
          or max by (cluster) (round(increase(picket_leader_changes_total[1h])))
            > 4 * max by (cluster) (max_over_time(picket_quorum_voters[1h]))
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has changed its leader again and again for an hour"
          description: >-
            Its links lose packets, its disks stall, or its machines are too busy for its timing: picket doctor on every
            node, and docs/timing.md.

      - alert: PicketNotWatched
        expr: absent(up{job="picket"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus asks no node of picket"
          description: "The scrape job named picket is missing, or has no targets: see prometheus.yml beside these rules."
