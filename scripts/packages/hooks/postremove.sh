#!/bin/sh
# Deletes messages, metadata, logs and the configuration, with its keys, when the package is purged, and only then.
set -e
if [ "$1" = purge ]; then
	rm -rf /var/lib/mqadmin /var/log/mqadmin /etc/mqadmin
	rm -f /etc/systemd/system/multi-user.target.wants/mqadmin.service
fi
if [ -d /run/systemd/system ]; then systemctl daemon-reload || :; fi
