# Installs the requested package, whether or not another version is installed.
- name: Detect the package manager
  ansible.builtin.setup:
    gather_subset: ["!all", "!min", pkg_mgr]
  when: picket_package_manager == ""

- name: Check the source of the package
  ansible.builtin.assert:
    that:
      - picket_package_manager in ['apt', 'dnf', 'dnf5', 'zypper']
      - picket_package == "" or picket_repository_url == ""
      - picket_repository_url == "" or 'BEGIN PGP PUBLIC KEY BLOCK' in picket_repository_key
    fail_msg: >-
      picket is installed with apt, dnf or zypper, either from picket_package or from picket_repository_url, which requires the
      public key in picket_repository_key.
    quiet: true

- name: Install the package
  ansible.builtin.include_tasks: "{{ 'package_file.yml' if picket_package else 'package_repository.yml' }}"
