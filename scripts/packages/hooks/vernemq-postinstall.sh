#!/bin/sh
# Keeps the files that VerneMQ has left in /etc/vernemq, makes those that are missing, and
# has the service read them.
set -e
case "$1" in configure | 1 | 2) ;; *) exit 0 ;; esac
if [ ! -e /etc/vernemq/vernemq.conf ]; then
	install -m 640 -g mqadmin /usr/share/mqadmin/vernemq.conf /etc/vernemq/vernemq.conf
fi
if [ ! -e /etc/vernemq/vmq.acl ]; then
	echo 'topic #' >/etc/vernemq/vmq.acl
fi
if [ ! -e /etc/vernemq/vmq.passwd ]; then
	install -m 640 -g mqadmin /dev/null /etc/vernemq/vmq.passwd
fi
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	systemctl try-restart mqadmin.service || echo 'mqadmin failed to start; for details, run: journalctl -u mqadmin' >&2
fi
