# A web server whose responses picket tests, on one of three nodes. See docs/how-to/health-checks.md. On each node,
# install nginx and disable it, because picket starts it:
#   apt install nginx && systemctl disable --now nginx
cluster: demo
nodes: # See docs/how-to/fencing.md for the fence devices.
  node1:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.101 -U picket -f /etc/picket/node1.bmc
  node2:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.102 -U picket -f /etc/picket/node2.bmc
  node3:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.103 -U picket -f /etc/picket/node3.bmc
groups:
  web:
    nodes: [node1, node2, node3] # In order of preference.
    resources: # Started in this order, and stopped in reverse order.
      - ip: 192.168.60.200/24
        interface: eth0
      - systemd: nginx.service
    checks:
      - http: http://127.0.0.1/ # nginx is restarted after three failed requests in a row, and the group moves if that does not help.
        status: 200
        expect: nginx
        interval: 2s
        fall: 3
      - command: [test, -s, /etc/nginx/nginx.conf]
        name: configured
        precondition: true # A node must pass this check before it gets the virtual IP.
