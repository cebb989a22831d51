#!/bin/sh
# Prepares the Debian system in the directory $1 for the tests of Ansible and cloud-init.
set -eu
cd "$1"
# The machines cannot reach an archive.
: >etc/apt/sources.list
mkdir -p etc/dnf/vars
echo 13 >etc/dnf/vars/releasever
# cloud-init runs only if a test enables it, and then reads a local directory. It must never look for a metadata service.
touch etc/cloud/cloud-init.disabled
cat >etc/cloud/cloud.cfg.d/90_lab.cfg <<EOF
datasource_list: [NoCloud, None]
network: {config: disabled}
growpart: {mode: "off"}
resize_rootfs: false
locale: false
EOF
# sudo would wait for a name server.
echo "127.0.1.1 node1 node2 node3 node4" >>etc/hosts
# picket starts HAProxy. The other units would only use processor time.
rm etc/systemd/system/multi-user.target.wants/haproxy.service etc/systemd/system/timers.target.wants/*
