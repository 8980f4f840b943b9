# VerneMQ's names for the programs, and its configuration for the service.
name: mqadmin-vernemq
arch: all
version: ${VERSION}
section: net
maintainer: The mqadmin authors <mqadmin@users.noreply.github.com>
homepage: https://github.com/mqadmin/mqadmin
license: Apache-2.0
description: |-
  VerneMQ's command lines and configuration for mqadmin
  The programs vernemq, vmq-admin and vmq-passwd, and a service that reads
  /etc/vernemq/vernemq.conf, unless /etc/mqadmin/broker.conf is in use.
depends: [mqadmin]
conflicts: [vernemq]
scripts:
  preinstall: scripts/packages/hooks/vernemq-preinstall.sh
  postinstall: scripts/packages/hooks/vernemq-postinstall.sh
  postremove: scripts/packages/hooks/vernemq-postremove.sh
contents:
  - {src: /usr/bin/broker, dst: /usr/sbin/vernemq, type: symlink}
  - {src: /usr/bin/mqadmin, dst: /usr/sbin/vmq-admin, type: symlink}
  - {src: /usr/bin/broker, dst: /usr/sbin/vmq-passwd, type: symlink}
  - {src: mqadmin.service, dst: /usr/lib/systemd/system/vernemq.service, type: symlink}
  - {src: scripts/packages/files/vernemq-service.conf, dst: /usr/lib/systemd/system/mqadmin.service.d/vernemq.conf, file_info: {mode: 0644}}
  - {src: scripts/packages/files/vernemq.conf, dst: /usr/share/mqadmin/vernemq.conf, file_info: {mode: 0644}}
  - {dst: /etc/vernemq, type: dir, file_info: {mode: 0755}}
