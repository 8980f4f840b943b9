# Installs, upgrades and removes the packages tools.rpm, old.rpm and new.rpm on a machine of machine.sh, with
# a client and a queued message. The machine is Debian's, so rpm knows nothing of its programs, and
# is told not to ask for them.
set -euo pipefail

fail() {
	echo "FAILED: $*"
	journalctl --no-pager -u mqadmin | tail -20
	exit 1
}
install() { rpm --nodeps "$@" 2>&1 | grep -v '^rpm: ' || :; }

dpkg -P mqadmin-vernemq mqadmin >/dev/null 2>&1 || : # of the machine below
rm -rf /etc/mqadmin /var/lib/mqadmin /var/log/mqadmin
rm -f "$(command -v deb-systemd-invoke)" # which only Debian has

echo "--- only the tools"
rpm -i tools.rpm
mqadmin version
broker init 192.0.2.1 192.0.2.2 --dir "$(mktemp -d)/cluster"
[ ! -e /etc/mqadmin ] && [ ! -e /usr/lib/systemd/system/mqadmin.service ] || fail "the tools have a configuration or a service"
rpm -e mqadmin-tools

echo "--- install"
install -i old.rpm
rpm -q mqadmin
rpm -V --nodeps --nogroup mqadmin || fail "files are not as the package has them" # the service's group reads the configuration
[ "$(stat -c '%U:%G %a' /etc/mqadmin/broker.conf)" = 'root:mqadmin 640' ] || fail "broker.conf is not the service's to read, or everybody's"
systemctl is-enabled mqadmin
systemctl is-active mqadmin || fail "the service does not run"
mosquitto_sub -i worker -c -q 1 -t jobs -E
mosquitto_pub -q 1 -t jobs -m 'a job'

echo "--- upgrade"
echo 'max_inflight_messages = 33' >>/etc/mqadmin/broker.conf
before=$(systemctl show -P MainPID mqadmin)
install -U new.rpm
[ "$(systemctl show -P MainPID mqadmin)" != "$before" ] || fail "the upgrade has not restarted the service"
[ "$(broker config effective | grep ^max_inflight_messages)" = 'max_inflight_messages = 33' ] || fail "the upgrade has replaced an edited file"
[ "$(mosquitto_sub -i worker -c -q 1 -t jobs -C 1 -W 10)" = 'a job' ] || fail "a queued message is lost by the upgrade"

echo "--- remove"
install -e mqadmin
systemctl is-active mqadmin && fail "the service still runs"
[ ! -e /usr/bin/broker ] || fail "the program is still there"
[ -d /var/lib/mqadmin/messages ] || fail "removing has deleted the messages"
[ -e /etc/mqadmin/broker.conf.rpmsave ] || fail "removing has deleted an edited file"
