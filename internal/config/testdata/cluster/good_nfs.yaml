cluster: prod
nodes: {node1: {}, node2: {}}
groups:
  web:
    nodes: [node1, node2]
    resources:
      - {filesystem: /webdata, device: "192.168.60.5:/export", type: nfs, options: "noatime,vers=4.1"}
      - {filesystem: /maildata, device: "[fd00:60::5]:/mail", type: nfs4}
