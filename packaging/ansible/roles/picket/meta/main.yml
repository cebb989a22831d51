galaxy_info:
  role_name: picket
  namespace: picket_ha
  author: The picket authors
  description: Installs, configures, upgrades and reboots a picket high-availability cluster.
  license: MPL-2.0
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [all]
  galaxy_tags: [cluster, failover]
dependencies: []
