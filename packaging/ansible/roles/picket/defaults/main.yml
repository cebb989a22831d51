# packaging/ansible/README.md describes these variables.
picket_timeout: 300
picket_ignored_warnings: []

picket_package: ""
picket_repository_url: ""
picket_repository_key: ""
picket_version: ""
picket_package_manager: "{{ ansible_facts.pkg_mgr | default('') }}"

picket_cluster: ""
picket_secret: ""
picket_seed_hosts: "{{ groups['picket'] | default([]) | difference([picket_witness_server]) | sort }}"
picket_name: "{{ inventory_hostname_short }}"
picket_role: member
picket_links: []
picket_port: 6940
picket_witness: ""
picket_witness_server: ""

picket_node_settings: {}
picket_password_files: {}

picket_configuration: ""
picket_confirm: 0
picket_confirm_delay: 10

picket_allow_downgrade: false
picket_finalize: false

picket_drain_timeout: 1800
picket_reboot_timeout: 900
picket_reboot_only_if_required: false
picket_drained_tasks: ""
picket_allow_down: []
picket_accept_loss: false
