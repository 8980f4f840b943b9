# The package with both programs and the service; build.sh sets the variables.
name: mqadmin
arch: ${ARCH}
version: ${VERSION}
section: net
maintainer: The mqadmin authors <mqadmin@users.noreply.github.com>
homepage: https://github.com/mqadmin/mqadmin
license: Apache-2.0
description: |-
  Clustered MQTT broker
  A clustered broker for MQTT 3.1, 3.1.1 and 5.0, and the mqadmin command to
  set up, monitor and manage it. The broker can read VerneMQ's configuration.
conflicts: [mqadmin-tools]
scripts:
  preinstall: scripts/packages/hooks/preinstall.sh
  postinstall: scripts/packages/hooks/postinstall.sh
  preremove: scripts/packages/hooks/preremove.sh
  postremove: scripts/packages/hooks/postremove.sh
overrides:
  deb:
    depends: [passwd]
    replaces: [mqadmin-tools] # in an rpm, this would turn each workstation into a server at its next upgrade
  rpm:
    depends: [shadow-utils, findutils]
contents:
  - {src: "${BUILD}/${ARCH}/broker", dst: /usr/bin/broker, expand: true, file_info: {mode: 0755}}
  - {src: "${BUILD}/${ARCH}/mqadmin", dst: /usr/bin/mqadmin, expand: true, file_info: {mode: 0755}}
  - {src: "${BUILD}/man/*.1", dst: /usr/share/man/man1/, expand: true, file_info: {mode: 0644}}
  - {src: "${BUILD}/completion/bash/", dst: /usr/share/bash-completion/completions/, expand: true, file_info: {mode: 0644}}
  - {src: "${BUILD}/completion/zsh/", dst: /usr/share/zsh/vendor-completions/, expand: true, file_info: {mode: 0644}, packager: deb}
  - {src: "${BUILD}/completion/zsh/", dst: /usr/share/zsh/site-functions/, expand: true, file_info: {mode: 0644}, packager: rpm}
  - {src: "${BUILD}/completion/fish/", dst: /usr/share/fish/vendor_completions.d/, expand: true, file_info: {mode: 0644}}
  - {src: scripts/packages/files/mqadmin.service, dst: /usr/lib/systemd/system/mqadmin.service, file_info: {mode: 0644}}
  - {dst: /usr/lib/mqadmin, type: dir, file_info: {mode: 0755}}
  - {src: scripts/packages/files/reclaim-files.sh, dst: /usr/lib/mqadmin/reclaim-files, file_info: {mode: 0755}}
  - {dst: /etc/mqadmin, type: dir, file_info: {mode: 0755}}
  - {src: scripts/packages/files/broker.conf, dst: /etc/mqadmin/broker.conf, type: config|noreplace, file_info: {mode: 0640}}
  - {src: scripts/packages/files/vmq.acl, dst: /etc/mqadmin/vmq.acl, type: config|noreplace, file_info: {mode: 0640}}
  - {src: scripts/packages/files/vmq.passwd, dst: /etc/mqadmin/vmq.passwd, type: config|noreplace, file_info: {mode: 0640}}
  - {src: scripts/packages/files/broker.conf, dst: /usr/share/mqadmin/broker.conf, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/doc/mqadmin/copyright, file_info: {mode: 0644}}
  - {src: CHANGELOG.md, dst: /usr/share/doc/mqadmin/CHANGELOG.md, file_info: {mode: 0644}}
