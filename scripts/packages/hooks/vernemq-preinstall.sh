#!/bin/sh
# Marks /etc/mqadmin/broker.conf as in use if the operator has changed the configuration. With VerneMQ's former file, the node
# would start with another name, cookie and ports, and lose its cluster. An upgrade keeps the earlier choice.
set -e
case "$1" in install | 1) ;; *) exit 0 ;; esac

file=/etc/mqadmin/broker.conf
[ -e $file ] || exit 0
if [ "$(cat $file /etc/mqadmin/conf.d/*.conf 2>/dev/null)" != "$(cat /usr/share/mqadmin/broker.conf 2>/dev/null)" ]; then
	echo 'While this file exists, the program vernemq and the service read broker.conf instead of /etc/vernemq/vernemq.conf.' >$file.in-use
fi
