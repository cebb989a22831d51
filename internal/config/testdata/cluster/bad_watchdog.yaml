cluster: prod
watchdog_evidence: all
timing: {watchdog: 2500ms}
nodes:
  node1:
    fence:
      - watchdog
      - watchdog: {device: /dev/watchdog1, timeout: 1500ms}
  node2:
    fence:
      - watchdog: {timout: 10s}
        level: 1
      - ipmitool: -I lanplus -H 10.20.30.102 -U admin -f /a
        watchdog: {}
      - watchdog: [3s]
  node3:
    watchdog: {}
    fence:
      - watchdog: {}
        timeout: 9s
      - watchdog: {timeout: 11m, pretimeout: 0s}
      - identity: trusted
watchdog: /dev/watchdog0
