#!/bin/sh
# Keeps the files that VerneMQ has left in /etc/vernemq, makes those that are missing, and
# has the service read them, unless the preinstall script has found broker.conf in use.
set -e
case "$1" in configure | 1 | 2) ;; *) exit 0 ;; esac

configuration=kept
if [ -e /etc/mqadmin/broker.conf.in-use ]; then
	configuration=unused
	echo 'The broker keeps using /etc/mqadmin/broker.conf. To use /etc/vernemq/vernemq.conf instead, delete /etc/mqadmin/broker.conf.in-use and restart.'
fi
if [ ! -e /etc/vernemq/vernemq.conf ]; then
	[ $configuration = unused ] || configuration=new
	install -m 640 -g mqadmin /usr/share/mqadmin/vernemq.conf /etc/vernemq/vernemq.conf
fi
if [ ! -e /etc/vernemq/vmq.acl ]; then
	echo 'topic #' >/etc/vernemq/vmq.acl
fi
if [ ! -e /etc/vernemq/vmq.passwd ]; then
	install -m 640 -g mqadmin /dev/null /etc/vernemq/vmq.passwd
fi
# The first installation lets the service read the files that were private to root or VerneMQ. It leaves links alone.
case "$1:$2" in configure: | 1:)
	find /etc/vernemq/vernemq.conf /etc/vernemq/vmq.acl /etc/vernemq/vmq.passwd -type f -links 1 ! -perm -o=r \
		-exec chgrp --no-dereference mqadmin {} \; -exec chmod g+r {} \;
	;;
esac

if [ ! -d /run/systemd/system ]; then # with systemd, the service does this before each start
	/usr/lib/mqadmin/reclaim-files mqadmin /var/log/vernemq || :
	exit 0
fi
systemctl daemon-reload

# "service vernemq start" would not apply an edited file to a broker that is already running.
if [ $configuration = new ]; then
	systemctl stop mqadmin.service
	echo 'Edit /etc/vernemq/vernemq.conf, and then start the broker with: service vernemq start'
	exit 0
fi
if [ $configuration = unused ] && systemctl --quiet is-active mqadmin.service; then exit 0; fi
# In an upgrade, the package mqadmin has just restarted the broker under this name.
if grep -qsx vernemq "/proc/$(systemctl show --value --property MainPID mqadmin.service)/comm"; then exit 0; fi
invoke=systemctl # Debian's other program asks the administrator's policy first
if command -v deb-systemd-invoke >/dev/null; then invoke=deb-systemd-invoke; fi
if systemctl --quiet is-enabled mqadmin.service && ! systemctl --quiet is-active mqadmin.service; then
	$invoke start mqadmin.service
else
	systemctl try-restart mqadmin.service
fi || echo 'mqadmin failed to start; for details, run: journalctl -u mqadmin' >&2
