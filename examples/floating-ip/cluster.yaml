# A web server behind a floating IP on AWS, with one node in each of three availability zones. See
# docs/how-to/floating-ip.md, which explains how to install the two agents in this directory. Replace the region and
# all IDs with your own. After you apply the file, run 'picket fence drill' for each node.
cluster: demo
nodes:
  node1:
    fence:
      - agent: fence_aws_cli
        port: i-01111111111111111
        params: {region: eu-central-1, awscli: /usr/bin/aws, power_timeout: 240}
  node2:
    fence:
      - agent: fence_aws_cli
        port: i-02222222222222222
        params: {region: eu-central-1, awscli: /usr/bin/aws, power_timeout: 240}
  node3:
    fence:
      - agent: fence_aws_cli
        port: i-03333333333333333
        params: {region: eu-central-1, awscli: /usr/bin/aws, power_timeout: 240}
groups:
  web:
    nodes: [node1, node2, node3]
    resources:
      - ip: 172.16.0.200/32 # The address must be outside the VPC's address range.
        interface: eth0
        announce: none
      - systemd: nginx.service
      - ocf: local:aws-route # The route comes last, so that clients arrive only when the service is ready.
        params:
          ip: 172.16.0.200
          route_tables: rtb-0aaaaaaaaaaaaaaaa rtb-0bbbbbbbbbbbbbbbb
          interfaces: node1=eni-01111111111111111 node2=eni-02222222222222222 node3=eni-03333333333333333
          region: eu-central-1
          awscli: /usr/bin/aws
