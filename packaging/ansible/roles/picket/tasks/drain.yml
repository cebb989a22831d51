- name: Drain the node
  ansible.builtin.command: picket node drain --timeout {{ picket_drain_timeout }}s {{ __picket_allow_down }} {% if picket_accept_loss | bool %}--accept-loss{% endif %} --json
  register: __picket_drain
  changed_when: __picket_drain.rc == 0 and (__picket_drain.stdout | from_json).changed
