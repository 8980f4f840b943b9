#!/bin/sh
# Gives the service its files and starts it. The arguments are "configure" and the version
# that was configured before, if any, from dpkg; from rpm it is 1, or 2 for an upgrade.
set -e
case "$1" in configure | 1 | 2) ;; *) exit 0 ;; esac

for file in broker.conf vmq.acl vmq.passwd; do
	file=/etc/mqadmin/$file
	if [ -e "$file" ] && [ "$(stat -c %G "$file")" = root ]; then
		chgrp mqadmin "$file"
		chmod g+r "$file"
	fi
done
# With systemd, the service does this before each start.
[ -d /run/systemd/system ] || /usr/lib/mqadmin/reclaim-files mqadmin /var/lib/mqadmin /var/log/mqadmin /run/mqadmin || :

command -v systemctl >/dev/null || exit 0
case "$1:$2" in configure: | 1:) systemctl enable mqadmin.service || : ;; esac
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
# If mqadmin-vernemq is being installed too, it prepares the configuration and decides whether to start.
if [ "$1:$2" = configure: ] && [ -e /usr/lib/systemd/system/mqadmin.service.d/vernemq.conf ]; then exit 0; fi
invoke=systemctl # Debian's other program asks the administrator's policy first
if command -v deb-systemd-invoke >/dev/null; then invoke=deb-systemd-invoke; fi
if systemctl --quiet is-enabled mqadmin.service; then
	$invoke restart mqadmin.service || echo 'mqadmin failed to start; for details, run: journalctl -u mqadmin' >&2
else
	systemctl try-restart mqadmin.service || :
fi
