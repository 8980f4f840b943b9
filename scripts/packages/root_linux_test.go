package packages

import "testing"

// installOverRoot installs the packages where root has run the broker from an archive, with files that only root can read.
func (m *machine) installOverRoot(t *testing.T) {
	m.run(t, `
		dpkg --extract new/mqadmin_*.deb /opt
		install -D -m 600 node-123.conf /etc/vernemq/vernemq.conf
		echo 'topic #' | install -m 600 /dev/stdin /etc/vernemq/vmq.acl
		echo secret | /opt/usr/bin/broker passwd -c /etc/vernemq/vmq.passwd alice
		/opt/usr/bin/broker start --config /etc/vernemq/vernemq.conf`)
	m.takeOverFromRoot(t, "dpkg -i new/*.deb")
	m.run(t, "service vernemq reload") // it fails if the service cannot read one of the files
}

// startAfterRoot leaves files of root in directories that already belong to the service.
func (m *machine) startAfterRoot(t *testing.T) {
	m.run(t, `
		systemctl stop vernemq
		rm /var/log/mqadmin/audit.log /var/log/vernemq/*
		vernemq start`)
	m.takeOverFromRoot(t, "service vernemq start")
}

// takeOverFromRoot queues jobs and kills root's broker, so that its pid file and socket stay too. After the command, the
// service must deliver those jobs.
func (m *machine) takeOverFromRoot(t *testing.T, command string) {
	t.Helper()
	j := queueJobs(t, []*machine{m}, 50, 0)
	m.run(t, `
		pid=$(cat /run/mqadmin/broker.pid)
		kill -KILL $pid
		while [ -e /proc/$pid ]; do sleep 1; done
		ls -l /var/log/mqadmin/audit.log`)
	m.run(t, command)
	m.expect(t, "ps -o user= -p $(vernemq getpid)", "mqadmin")
	m.expect(t, "find /var/lib/mqadmin /var/log/mqadmin /var/log/vernemq /run/mqadmin -user root", "")
	j.startWorkers()
	j.expectEachOnce()
}

// startWithLinks checks that links in the service's directories do not give it any other file.
func (m *machine) startWithLinks(t *testing.T) {
	m.run(t, `
		mkdir /srv/private
		touch /srv/private/{linked,pointed-to,inside}
		ln /srv/private/linked /var/lib/mqadmin/hard-link
		ln -s /srv/private/pointed-to /var/log/mqadmin/link-to-file
		ln -s /srv/private /run/mqadmin/link-to-directory
		systemctl restart vernemq`)
	m.expect(t, "find /srv/private ! -user root", "")

	t.Log("if the kernel allows any hard link, no file changes its owner")
	m.run(t, `
		touch /var/lib/mqadmin/formerly-linked
		sysctl fs.protected_hardlinks=0
		systemctl restart vernemq
		sysctl fs.protected_hardlinks=1`)
	m.expect(t, "stat --format %U /var/lib/mqadmin/formerly-linked", "root")
}
