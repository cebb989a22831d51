cluster: prod
nodes: {node1: {}, node2: {}}
groups:
  web:
    nodes: [node1, node2]
    resources:
      - {filesystem: /webdata, device: "192.168.60.5:/export", type: ext4}
      - {filesystem: /maildata, device: /dev/vdb, type: nfs4}
      - {filesystem: /olddata, device: "nas:export", type: nfs}
      - {filesystem: /newdata, device: "nas:/new", type: nfs, fsck: preen}
