#!/bin/sh
# Has the service read /etc/mqadmin/broker.conf again. /etc/vernemq stays.
set -e
case "$1" in remove | 0) ;; *) exit 0 ;; esac
rm -f /etc/mqadmin/broker.conf.in-use
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	systemctl try-restart mqadmin.service || :
fi
