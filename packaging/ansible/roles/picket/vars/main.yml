# These variables are derived from others, and are not meant to be overridden.
__picket_apt: "{{ picket_package_manager == 'apt' }}"
__picket_zypper: "{{ picket_package_manager == 'zypper' }}"
__picket_failed_hosts: "{{ ansible_play_hosts_all | difference(ansible_play_hosts) }}"
__picket_ignore: "{{ picket_ignored_warnings | map('quote') | map('regex_replace', '^', '--ignore ') | join(' ') }}"
__picket_allow_down: "{{ picket_allow_down | map('quote') | map('regex_replace', '^', '--allow-down ') | join(' ') }}"
__picket_retries: "{{ (picket_timeout | int + 1) // 2 }}"

# The address of each host that the role has to name, by inventory name.
__picket_addresses: >-
  {%- set addresses = {} -%}
  {%- for host in picket_seed_hosts + ([picket_witness_server] if picket_witness_server else []) -%}
  {%-   set v = hostvars[host] -%}
  {%-   set link = v.picket_links[0].address if v.picket_links | default([]) else '' -%}
  {%-   set _ = addresses.update({host: v.picket_address | default(link) or v.ansible_host | default(host)}) -%}
  {%- endfor -%}
  {{ addresses }}
__picket_seeds: "{{ picket_seed_hosts | map('extract', __picket_addresses) | list }}"
