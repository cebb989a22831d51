argument_specs:
  main:
    short_description: Install picket, form or join the cluster, and configure it
    options:
      picket_timeout: &timeout
        type: int
        default: 300
        description: The number of seconds to wait for the cluster to form or to become healthy.
      picket_ignored_warnings: &ignored_warnings
        type: list
        elements: str
        description: The reason codes of warnings in spite of which the cluster counts as healthy.
      picket_package: &package
        type: str
        description: The path of a deb or rpm file on the control node.
      picket_repository_url: &repository_url
        type: str
        description: The URL at which the releases are published.
      picket_repository_key: &repository_key
        type: str
        description: The repository's OpenPGP public key, in ASCII armor.
      picket_version: &version
        type: str
        description: The version to install from a repository. The default is the latest.
      picket_package_manager: &package_manager
        type: str
        description: The package manager, which is apt, dnf or zypper. It is detected by default.
      picket_cluster:
        type: str
        description: The name of the cluster.
      picket_secret:
        type: str
        no_log: true
        description: The bootstrap secret.
      picket_seed_hosts:
        type: list
        elements: str
        description: The inventory names of the machines that found the cluster.
      picket_address:
        type: str
        description: The IP address at which the other nodes reach this host.
      picket_name:
        type: str
        description: The name of this node.
      picket_role:
        type: str
        choices: [member, witness]
        default: member
        description: The role of this node.
      picket_links:
        type: list
        elements: dict
        description: The heartbeat links of this node.
        options:
          interface: {type: str, required: true, description: The network interface.}
          address: {type: str, required: true, description: This node's IP address on that interface.}
      picket_port:
        type: int
        default: 6940
        description: The port for cluster traffic.
      picket_witness:
        type: str
        description: The address of the witness store of a two-node cluster.
      picket_witness_server:
        type: str
        description: The inventory name of the witness server of a two-node cluster.
      picket_node_settings:
        type: dict
        description: Settings for the node configuration. A null value restores the default.
        options:
          group: {type: str, description: The Unix group that has read access.}
          operators: {type: str, description: The Unix group that can operate resource groups and nodes.}
          log_level: {type: str, description: The log level.}
          realtime: {type: raw, description: Whether to request realtime scheduling.}
          watchdog: {type: raw, description: The watchdog device.}
          metrics: {type: str, description: The address and port on which to serve metrics.}
          web: {type: str, description: The address on which to serve the web UI.}
          health: {type: str, description: The address on which to answer the health checks of load balancers.}
      picket_password_files:
        type: dict
        no_log: true
        description: The names and contents of files to create in /etc/picket with mode 0600.
      picket_configuration:
        type: raw
        description: The cluster configuration, as text or as a mapping.
      picket_confirm:
        type: int
        default: 0
        description: The number of seconds after which an unconfirmed configuration is rolled back, or 0.
      picket_confirm_delay:
        type: int
        default: 10
        description: The number of seconds between applying a configuration and checking the cluster's health.

  upgrade:
    short_description: Upgrade picket on one node at a time
    options:
      picket_timeout: *timeout
      picket_ignored_warnings: *ignored_warnings
      picket_package: *package
      picket_repository_url: *repository_url
      picket_repository_key: *repository_key
      picket_version: *version
      picket_package_manager: *package_manager
      picket_allow_downgrade:
        type: bool
        default: false
        description: Whether the package may be older than the installed version.
      picket_finalize:
        type: bool
        default: false
        description: Whether to finalize the upgrade after the last node, which rules out a downgrade.

  reboot:
    short_description: Drain and reboot one node at a time
    options:
      picket_timeout: *timeout
      picket_ignored_warnings: *ignored_warnings
      picket_drain_timeout:
        type: int
        default: 1800
        description: The number of seconds to wait until a node is drained.
      picket_reboot_timeout:
        type: int
        default: 900
        description: The number of seconds to wait for a machine to boot.
      picket_reboot_only_if_required:
        type: bool
        default: false
        description: Whether to skip the reboot unless the package manager has requested one.
      picket_drained_tasks:
        type: str
        description: The path of a task file to run while the node is drained, before the reboot.
      picket_allow_down:
        type: list
        elements: str
        description: The groups that may be down while their only node reboots.
      picket_accept_loss:
        type: bool
        default: false
        description: Whether a drain may move a primary although that loses data, such as replication slots.
