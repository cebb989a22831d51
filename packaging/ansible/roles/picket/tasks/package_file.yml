# The temporary copy is made in check mode too, so that the package manager can predict the result.
- name: Create a temporary file for the package
  ansible.builtin.tempfile:
    suffix: "{{ '.deb' if __picket_apt else '.rpm' }}"
  register: __picket_copy
  changed_when: false
  check_mode: false

- name: Install the package file
  block:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ picket_package }}"
        dest: "{{ __picket_copy.path }}"
        mode: "0600"
      changed_when: false
      check_mode: false
      diff: false

    - name: Install the deb
      ansible.builtin.apt:
        deb: "{{ __picket_copy.path }}"
        allow_downgrade: "{{ picket_allow_downgrade }}"
      when: __picket_apt

    - name: Install the rpm
      ansible.builtin.dnf:
        name: "{{ __picket_copy.path }}"
        allow_downgrade: "{{ picket_allow_downgrade }}"
        disable_gpg_check: true # Only the rpm files in the repository have a signature.
      when: not (__picket_apt or __picket_zypper)

    - name: Install the rpm with zypper
      ansible.builtin.include_tasks: package_zypper.yml
      vars:
        __picket_zypper_arguments: --allow-unsigned-rpm {{ __picket_copy.path | quote }}
      when: __picket_zypper
  always:
    - name: Remove the temporary file
      ansible.builtin.file:
        path: "{{ __picket_copy.path }}"
        state: absent
      changed_when: false
      check_mode: false
      diff: false
