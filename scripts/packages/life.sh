# Installs, upgrades, removes and purges the packages tools.deb, old.deb, new.deb and vernemq.deb
# on a machine of machine.sh, with clients and queued messages.
#
# Packages start their service themselves unless the machine has a policy against that, as images
# of containers have; "systemctl start" does it there.
set -euo pipefail

fail() {
	echo "FAILED: $*"
	journalctl --no-pager -u mqadmin | tail -20
	exit 1
}
# fetch prints the message that waits for a client.
fetch() { mosquitto_sub -i "$1" -c -q 1 -t jobs -C 1 -W 10; }

for name in mqadmin vernemq; do # of a broker that the machine below has
	rm -rf "/etc/$name" "/var/lib/$name" "/var/log/$name"
done

echo "--- only the tools"
dpkg -P mqadmin-vernemq mqadmin >/dev/null 2>&1 || : # of the machine below
dpkg -i tools.deb
mqadmin version
broker init 192.0.2.1 192.0.2.2 --dir "$(mktemp -d)/cluster"
[ ! -e /etc/mqadmin ] && [ ! -e /usr/lib/systemd/system/mqadmin.service ] || fail "the tools have a configuration or a service"

echo "--- install, which replaces the tools"
dpkg -i old.deb
dpkg -i tools.deb && fail "the tools have replaced the server"
[ "$(stat -c '%U:%G %a' /etc/mqadmin/broker.conf)" = 'root:mqadmin 640' ] || fail "broker.conf is not the service's to read, or everybody's"
systemctl is-enabled mqadmin
broker chkconfig
systemctl start mqadmin || fail "the service does not start"
for client in early late; do mosquitto_sub -i $client -c -q 1 -t jobs -E; done
mosquitto_pub -q 1 -t jobs -m 'a job'
systemctl reload mqadmin
mqadmin session show --client_id --offline_messages

echo "--- upgrade"
echo 'max_inflight_messages = 33' >>/etc/mqadmin/broker.conf
dpkg -i new.deb
systemctl restart mqadmin
[ "$(broker config effective | grep ^max_inflight_messages)" = 'max_inflight_messages = 33' ] || fail "the upgrade has replaced an edited file"
[ "$(fetch early)" = 'a job' ] || fail "a queued message is lost by the upgrade"

echo "--- remove"
dpkg -r mqadmin
systemctl is-active mqadmin && fail "the service still runs"
[ ! -e /usr/bin/broker ] || fail "the program is still there"
[ -d /var/lib/mqadmin/messages ] || fail "removing has deleted the messages"
[ -e /etc/mqadmin/broker.conf ] || fail "removing has deleted the configuration"
dpkg -i new.deb
systemctl start mqadmin
[ "$(fetch late)" = 'a job' ] || fail "a queued message is lost by removing and installing again"

echo "--- install without systemd, over a log that root has left"
systemctl stop mqadmin
chown root:root /var/log/mqadmin/audit.log
unshare --mount sh -c 'mount -t tmpfs tmpfs /run/systemd && dpkg -i new.deb'
[ "$(stat -c %U /var/log/mqadmin/audit.log)" = mqadmin ] || fail "the broker's user cannot write the audit log"
systemctl start mqadmin

echo "--- VerneMQ's names"
mkdir /etc/vernemq
cat >/etc/vernemq/vernemq.conf <<-'END'
	nodename = VerneMQ@127.0.0.1
	allow_anonymous = on
	listener.tcp.default = 127.0.0.1:1884
	log.console.file = /var/log/vernemq/console.log
END
pid=$(systemctl show --value --property MainPID mqadmin)
dpkg -i vernemq.deb
[ "$(systemctl show --value --property MainPID mqadmin)" = "$pid" ] || fail "the installation has restarted the broker"
service vernemq restart
vernemq ping
vmq-admin cluster show | grep broker@127.0.0.1 || fail "the edited broker.conf is no longer in force"
dpkg -r mqadmin-vernemq
cat /usr/share/mqadmin/broker.conf >/etc/mqadmin/broker.conf
dpkg -i vernemq.deb
echo '# edited, but not in use' >>/etc/mqadmin/broker.conf
dpkg -i vernemq.deb
service vernemq restart
vernemq ping
vmq-admin cluster show | grep VerneMQ@127.0.0.1 || fail "vernemq.conf is not in force"
mosquitto_pub -p 1884 -q 1 -t a -m b
[ -s /var/log/vernemq/console.log ] || fail "there is no log where VerneMQ has it"
dpkg -r mqadmin-vernemq
[ -e /etc/vernemq/vernemq.conf ] || fail "VerneMQ's configuration was removed"
systemctl restart mqadmin
mosquitto_pub -p 1883 -q 1 -t a -m b

echo "--- purge"
echo secret >/etc/mqadmin/cookie # as "broker deploy" leaves it
dpkg -P mqadmin
for left in /var/lib/mqadmin /var/log/mqadmin /etc/mqadmin /etc/systemd/system/multi-user.target.wants/mqadmin.service; do
	[ ! -e $left ] && [ ! -L $left ] || fail "$left is still there"
done
