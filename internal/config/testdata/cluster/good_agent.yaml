cluster: prod
nodes:
  node1:
    fence:
      - agent: fence_nowhere
        params: {ip: pdu.example.com, username: picket, password_file: /etc/picket/pdu.pass, ssl_insecure: true}
        port: 7
        identity: trusted
        timeout: 1m
  node2:
    fence:
      - agent: stonith:fence_nowhere
        params:
          ipaddr: pdu.example.com
          login: picket
          passwd: canary, with "signs" # and a comment
          pcmk_host_map: node1:7;node2:8
          pcmk_delay_max: 15s
