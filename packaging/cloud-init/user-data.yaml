#cloud-config
# Three machines that boot with this user data form a picket cluster and serve HAProxy at a virtual IP. They can boot in
# any order. The example assumes Debian or Ubuntu, and the host names node1, node2 and node3.
#
# Replace the addresses, the interface, and the three placeholders that begin with REPLACE. The user data contains the
# bootstrap secret, which expires an hour after the cluster has formed. See docs/how-to/automation.md.

write_files:
  - path: /etc/apt/keyrings/picket.asc
    content: |
      REPLACE-WITH-THE-CONTENTS-OF-picket.asc

  - path: /etc/apt/sources.list.d/picket.sources
    content: |
      Types: deb
      URIs: REPLACE-WITH-THE-REPOSITORY-URL/deb
      Suites: stable
      Components: main
      Signed-By: /etc/apt/keyrings/picket.asc

  # Create the secret with `picket bootstrap secret` or `openssl rand -hex 32`.
  - path: /etc/picket/bootstrap.secret
    permissions: "0600"
    content: |
      REPLACE-WITH-THE-SECRET

  # The package would start the bootstrap if this file existed, so it is written after the packages are installed.
  - path: /etc/picket/bootstrap.yaml
    defer: true
    content: |
      cluster: demo
      seeds: [192.168.60.11, 192.168.60.12, 192.168.60.13]
      secret_file: /etc/picket/bootstrap.secret
      configuration: /etc/picket/cluster.yaml

  - path: /etc/picket/cluster.yaml
    content: |
      cluster: demo
      nodes:
        node1: {}
        node2: {}
        node3: {}
      groups:
        web:
          nodes: [node1, node2, node3]
          proof: expiry # needs no fence device; only for services without data of their own
          resources:
            - ip: 192.168.60.200/24
              interface: eth0
            - systemd: haproxy.service

package_update: true
packages: [picket, haproxy]

runcmd:
  # picket starts HAProxy on one node at a time. This configuration answers each request with the host name.
  - systemctl disable --now haproxy
  - printf 'listen web\n bind :80\n http-request return content-type text/plain lf-string %%H\n' >>/etc/haproxy/haproxy.cfg
  # The service keeps waiting for the other machines after cloud-init has finished, and resumes after a reboot.
  - systemctl start picket-bootstrap.service
