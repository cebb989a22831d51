# The files are the same as those that install.sh writes, so either method can take over from the other.
- name: Add the repository
  when: picket_repository_url != ""
  vars:
    __picket_key_file: "{{ '/etc/apt/keyrings/picket.asc' if __picket_apt else '/etc/pki/rpm-gpg/RPM-GPG-KEY-picket' }}"
    __picket_source: >-
      {{ '/etc/apt/sources.list.d/picket.sources' if __picket_apt else
         '/etc/zypp/repos.d/picket.repo' if __picket_zypper else '/etc/yum.repos.d/picket.repo' }}
  block:
    - name: Create the directories for the repository
      ansible.builtin.file:
        path: "{{ item | dirname }}"
        state: directory
        mode: "0755"
      loop: ["{{ __picket_key_file }}", "{{ __picket_source }}"]

    - name: Write the signing key
      ansible.builtin.copy:
        dest: "{{ __picket_key_file }}"
        content: "{{ picket_repository_key | trim }}\n"
        mode: "0644"

    - name: Import the signing key for zypper
      ansible.builtin.rpm_key:
        key: "{{ __picket_key_file }}"
      when: __picket_zypper and not ansible_check_mode

    - name: Write the repository definition
      ansible.builtin.template:
        src: "{{ __picket_source | basename }}.j2"
        dest: "{{ __picket_source }}"
        mode: "0644"
      register: __picket_repository

- name: Predict the installation from the new repository
  ansible.builtin.debug:
    msg: picket would be installed from {{ picket_repository_url }}.
  changed_when: true
  when: ansible_check_mode and __picket_repository is changed

- name: Install picket from the repository
  when: not (ansible_check_mode and __picket_repository is changed)
  block:
    - name: Install picket with apt
      ansible.builtin.apt:
        name: picket{{ '=' ~ picket_version if picket_version else '' }}
        state: "{{ 'present' if picket_version else 'latest' }}"
        update_cache: "{{ not ansible_check_mode }}"
        allow_downgrade: "{{ picket_allow_downgrade }}"
      when: __picket_apt

    - name: Install picket with dnf
      ansible.builtin.dnf:
        name: picket{{ '-' ~ picket_version if picket_version else '' }}
        state: "{{ 'present' if picket_version else 'latest' }}"
        update_cache: "{{ not ansible_check_mode }}"
        allow_downgrade: "{{ picket_allow_downgrade }}"
      when: not (__picket_apt or __picket_zypper)

    - name: Refresh the repository for zypper
      ansible.builtin.command: zypper --non-interactive refresh {{ 'picket' if picket_repository_url else '' }}
      changed_when: false
      when: __picket_zypper

    - name: Install picket with zypper
      ansible.builtin.include_tasks: package_zypper.yml
      vars:
        __picket_zypper_arguments: picket{{ '=' ~ picket_version if picket_version else '' }}
      when: __picket_zypper
