cluster: prod
cluster_id: 0123456789abcdef
name: node1
links: [{interface: eth0, address: 192.168.60.11}]
health: 8008
