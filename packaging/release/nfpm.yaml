# The contents of the deb and the rpm (see nfpm.goreleaser.com): the files that `make install` installs under root/, and
# the files that packaging/notices generates. picket-lab is not packaged, because cluster nodes do not need it.
# packaging/release/packages.sh reads this file, and adds the licenses and the rpm's documentation and changelog.
name: picket
arch: ${ARCH}
version: ${PACKAGE_VERSION}
version_schema: none
section: admin
maintainer: The picket authors <picket-ha@users.noreply.github.com>
homepage: https://github.com/picket-ha/picket
description: |
  high-availability cluster manager with built-in fencing
  picket runs a service, such as a virtual IP address, a file system or a
  database primary, on exactly one node of a small cluster, and fails over
  automatically. To prevent split brain, it fences a failed node before it
  starts that node's services elsewhere.
recommends: [systemd]
scripts:
  preinstall: installing
  postinstall: installed
  preremove: removing
  postremove: removed
rpm:
  summary: High-availability cluster manager with built-in fencing
  group: System/Daemons
  buildhost: reproducible # otherwise nfpm records the build machine's name
contents:
  - {src: root/usr/bin/picket, dst: /usr/bin/picket}
  - {src: "root/usr/lib/systemd/system/*", dst: /usr/lib/systemd/system/} # not a tree: the system owns these directories
  - {src: root/usr/lib/sysusers.d/picket.conf, dst: /usr/lib/sysusers.d/picket.conf}
  - {src: root/etc/needrestart/conf.d/picket.conf, dst: /etc/needrestart/conf.d/picket.conf, type: config|noreplace}
  - {src: "root/usr/lib/firewalld/services/*", dst: /usr/lib/firewalld/services/}
  - {src: root/etc/ufw/applications.d/picket, dst: /etc/ufw/applications.d/picket, type: config|noreplace}
  - {src: root/usr/share/picket, dst: /usr/share/picket, type: tree}
  - {src: root/usr/share/bash-completion/completions/picket, dst: /usr/share/bash-completion/completions/picket}
  - {src: root/usr/share/fish/vendor_completions.d/picket.fish, dst: /usr/share/fish/vendor_completions.d/picket.fish}
  - {src: root/usr/share/cockpit/picket, dst: /usr/share/cockpit/picket, type: tree}

  - {packager: deb, src: root/usr/share/zsh/site-functions/_picket, dst: /usr/share/zsh/vendor-completions/_picket}
  - {packager: deb, src: "root/usr/share/man/man5/*", dst: /usr/share/man/man5/}
  - {packager: deb, src: "root/usr/share/man/man8/*", dst: /usr/share/man/man8/}
  - {packager: deb, src: root/usr/share/doc/picket, dst: /usr/share/doc/picket, type: tree}
  - {packager: deb, src: copyright, dst: /usr/share/doc/picket/copyright}
  - {packager: deb, src: changelog.gz, dst: /usr/share/doc/picket/changelog.gz}
  - {packager: deb, src: lintian-overrides, dst: /usr/share/lintian/overrides/picket}

  - {packager: rpm, src: root/usr/share/zsh/site-functions/_picket, dst: /usr/share/zsh/site-functions/_picket}
  - {packager: rpm, dst: /usr/share/licenses/picket, type: dir}
  - {packager: rpm, src: LICENSE, dst: /usr/share/licenses/picket/LICENSE, type: license}
  - {packager: rpm, src: NOTICES, dst: /usr/share/licenses/picket/NOTICES, type: license}
