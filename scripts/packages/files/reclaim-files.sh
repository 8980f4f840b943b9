#!/bin/sh
# Gives the service the files that a broker run by root has left in its directories: reclaim-files USER DIR...
#
# systemd does that only if a directory itself has the wrong owner. This script runs as root in directories that the
# service can write, so it must not be led to any other file: it follows no symbolic link below DIR, and skips files with
# a second name. It also relies on the kernel to refuse hard links to other users' files, so that none can appear
# between the check and the change.
set -eu
user=$1
shift
if [ "$(cat /proc/sys/fs/protected_hardlinks)" != 1 ]; then
	echo "files of root in $* keep their owner, because the sysctl fs.protected_hardlinks is off" >&2
	exit 0
fi
export PATH=/usr/sbin:/usr/bin:/sbin:/bin # -execdir refuses relative entries
cd /
for dir; do
	[ -d "$dir" ] || continue
	find -H "$dir" -user root \( -type d -o ! -type l -links 1 \) -execdir chown --no-dereference "$user:" {} +
done
