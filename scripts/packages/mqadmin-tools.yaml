# The package for a workstation: both programs, without a service, a user or a configuration. build.sh sets the variables.
name: mqadmin-tools
arch: ${ARCH}
version: ${VERSION}
section: net
maintainer: The mqadmin authors <mqadmin@users.noreply.github.com>
homepage: https://github.com/mqadmin/mqadmin
license: Apache-2.0
description: |-
  Tools to set up and manage a cluster of MQTT brokers
  The mqadmin command, and the broker program for "broker init", "broker deploy"
  and tests. This package starts no broker. For a server, install mqadmin.
conflicts: [mqadmin]
contents:
  - {src: "${BUILD}/${ARCH}/broker", dst: /usr/bin/broker, expand: true, file_info: {mode: 0755}}
  - {src: "${BUILD}/${ARCH}/mqadmin", dst: /usr/bin/mqadmin, expand: true, file_info: {mode: 0755}}
  - {src: "${BUILD}/man/*.1", dst: /usr/share/man/man1/, expand: true, file_info: {mode: 0644}}
  - {src: "${BUILD}/completion/bash/", dst: /usr/share/bash-completion/completions/, expand: true, file_info: {mode: 0644}}
  - {src: "${BUILD}/completion/zsh/", dst: /usr/share/zsh/vendor-completions/, expand: true, file_info: {mode: 0644}, packager: deb}
  - {src: "${BUILD}/completion/zsh/", dst: /usr/share/zsh/site-functions/, expand: true, file_info: {mode: 0644}, packager: rpm}
  - {src: "${BUILD}/completion/fish/", dst: /usr/share/fish/vendor_completions.d/, expand: true, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/doc/mqadmin-tools/copyright, file_info: {mode: 0644}}
  - {src: CHANGELOG.md, dst: /usr/share/doc/mqadmin-tools/CHANGELOG.md, file_info: {mode: 0644}}
