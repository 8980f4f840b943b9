package packages

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// TestSystemDebian runs the packages on Debian machines under qemu, with the service as it is shipped. Each of its three
// parts begins without the packages, so -run can select one.
func TestSystemDebian(t *testing.T) {
	if !enterLab(t) {
		return
	}
	p := pair(bootMachines(t, 123, 124))
	t.Run("new installation", func(t *testing.T) {
		p.runSteps(t,
			step{"install", p.install},
			step{"configure and start", p.start},
			step{"join", p.join},
			step{"count messages", p.countMessages},
			step{"show and disconnect a session", p.disconnectSession},
			step{"read the logs", p.readLogs},
			step{"reload", p.reload},
			step{"restart", p.restart},
			step{"kill -9", func(t *testing.T) { p.kill(t, "KILL") }},
			step{"abort as the watchdog does", p.abort},
			step{"reboot", func(t *testing.T) { p.reboot(t, "systemctl reboot") }},
			step{"reset", func(t *testing.T) { p.reboot(t, "echo b >/proc/sysrq-trigger") }},
			step{"backlog above the memory limit", p.exceedMemoryLimit},
			step{"wipe the metadata", p.wipeMetadata},
			step{"leave", p.leave},
		)
	})
	t.Run("upgrade", func(t *testing.T) {
		p.runSteps(t,
			step{"install the previous release", p.installPrevious},
			step{"configure and start", p.start},
			step{"join", p.join},
			step{"install this release", p.upgrade},
		)
	})
	t.Run("files of root", func(t *testing.T) {
		p.runSteps(t,
			step{"before the installation", p[0].installOverRoot},
			step{"after the installation", p[0].startAfterRoot},
			step{"links to other files", p[0].startWithLinks},
		)
	})
}

type step struct {
	name string
	run  func(*testing.T)
}

// pair is two machines that are set up as a guide to clustering VerneMQ describes.
type pair []*machine

// runSteps ends at the first failure, because each step builds on the ones before it.
func (p pair) runSteps(t *testing.T, steps ...step) {
	for _, m := range p {
		m.purge(t)
	}
	for _, s := range steps {
		if !t.Run(s.name, s.run) {
			for _, m := range p {
				m.try(t, "journalctl --no-pager --lines 50 --unit mqadmin")
			}
			return
		}
	}
}

// onBoth runs the same steps on both machines at the same time.
func (p pair) onBoth(t *testing.T, steps func(*testing.T, *machine)) {
	t.Helper()
	var running sync.WaitGroup
	for _, m := range p {
		running.Go(func() { t.Run(m.address, func(t *testing.T) { steps(t, m) }) })
	}
	running.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

// install gives one machine both packages at once, and the other one package after the other. The broker must wait for its
// configuration, because "service vernemq start" does nothing if it is running.
func (p pair) install(t *testing.T) {
	commands := map[*machine]string{
		p[0]: "dpkg -i new/*.deb",
		p[1]: "dpkg -i new/mqadmin_*.deb; dpkg -i new/mqadmin-vernemq_*.deb",
	}
	p.onBoth(t, func(t *testing.T, m *machine) {
		if strings.Contains(m.run(t, "exec 2>&1; "+commands[m]), "failed") {
			t.Error("the installation reports a failure")
		}
		m.expect(t, "dpkg -s mqadmin-vernemq | grep Status", "Status: install ok installed")
		m.expect(t, "systemctl show mqadmin --value --property ActiveState", "inactive")
	})
}

func (p pair) installPrevious(t *testing.T) {
	p.onBoth(t, func(t *testing.T, m *machine) {
		m.run(t, "dpkg -i old/*.deb; systemctl stop vernemq")
		m.expect(t, "dpkg-query --show --showformat '${Version}' mqadmin", toPackageVersion(listReleases(t)[0].version))
	})
}

func (p pair) start(t *testing.T) {
	p.onBoth(t, func(t *testing.T, m *machine) {
		m.run(t, fmt.Sprintf("cat node-%d.conf >/etc/vernemq/vernemq.conf", m.number))
		m.run(t, "service vernemq start")
		m.expect(t, "vernemq ping", "pong")
		m.run(t, "vmq-admin cluster show | grep "+m.node)
	})
}

func (p pair) join(t *testing.T) {
	p[0].run(t, "vmq-admin cluster join discovery-node="+p[1].node)
	p.awaitHealth(t)
	for _, m := range p {
		m.expect(t, "vmq-admin cluster show | grep -c 'VerneMQ@.* true '", "2")
	}
}

func (p pair) awaitHealth(t *testing.T) {
	t.Helper()
	for _, m := range p {
		m.run(t, "mqadmin cluster wait --members 2 --timeout 5m")
	}
}

// countMessages compares the counters of both nodes with the messages that MQTT 3.1.1 clients have sent.
func (p pair) countMessages(t *testing.T) {
	const messages = 2000
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := clustertest.SendToCleanGroup(ctx, packet.V311, messages, p[0].address+":1883", p[1].address+":1883"); err != nil {
		t.Fatal(err)
	}
	await(t, func() error { return p.checkSum(t, "mqtt_pubcomp_sent", messages) })
	await(t, func() error { return p.checkSum(t, "mqtt_pubcomp_received", messages) })
}

func (p pair) checkSum(t *testing.T, counter string, want int64) error {
	var sum int64
	for _, m := range p {
		metrics, err := clustertest.ParseMetrics(m.run(t, "vmq-admin metrics show | grep "+counter))
		if err != nil {
			return err
		}
		sum += metrics[counter]
	}
	if sum != want {
		return fmt.Errorf("%s adds up to %d, want %d", counter, sum, want)
	}
	return nil
}

func (p pair) disconnectSession(t *testing.T) {
	j := newJobs(t, p)
	stopWorkers := j.startWorkers()
	stopWorkers()
	client := j.name + "-worker-0"
	p[1].run(t, "vmq-admin session show | grep "+client)
	p[1].expect(t, "vmq-admin session disconnect client-id="+client+" -c", "Done")
	if strings.Contains(p[1].run(t, "vmq-admin session show"), client) {
		t.Error("the session is still there")
	}
}

func (p pair) readLogs(t *testing.T) {
	p[0].run(t, "ls -l /var/log/vernemq/{console,error,crash}.log")
	p[0].run(t, "grep 'broker serves' /var/log/vernemq/console.log")
	p[0].run(t, "journalctl --unit mqadmin | grep 'broker serves'")
	p[0].run(t, "service vernemq status")
}

func (p pair) reload(t *testing.T) {
	m := p[0]
	pid := m.readProperty(t, "MainPID")
	underLoad(t, p, func() {
		m.run(t, `
			echo 'not a setting' >>/etc/mqadmin/broker.conf # the service does not use this file
			echo 'max_inflight_messages = 500' >>/etc/vernemq/vernemq.conf
			mv /var/log/vernemq/console.log /var/log/vernemq/rotated.log
			service vernemq reload
			vmq-admin show max_inflight_messages | grep 500
			test -s /var/log/vernemq/console.log`)
		m.run(t, "echo 'max_inflight_messages = many' >>/etc/vernemq/vernemq.conf")
		if _, err := m.try(t, "service vernemq reload"); err == nil {
			t.Error("the reload of an invalid file succeeded")
		}
		m.run(t, "sed -i '$d' /etc/vernemq/vernemq.conf /etc/mqadmin/broker.conf")
	})
	if now := m.readProperty(t, "MainPID"); now != pid {
		t.Errorf("process %s has replaced process %s", now, pid)
	}
}

// wipeMetadata is the guide's remedy for a cluster that does not form. Queued jobs survive it.
func (p pair) wipeMetadata(t *testing.T) {
	j := queueJobs(t, p, 100, 0)
	for _, m := range p {
		m.run(t, "systemctl stop vernemq")
	}
	p.onBoth(t, func(t *testing.T, m *machine) { m.run(t, "rm -r /var/lib/mqadmin/meta; service vernemq start") })
	p.join(t)
	j.startWorkers()
	j.expectEachOnce()
}

// leave removes the second node, which hands its jobs over. systemd must not start it again.
func (p pair) leave(t *testing.T) {
	j := queueJobs(t, p, 100, 0)
	p[0].run(t, "vmq-admin cluster leave node="+p[1].node)
	p[0].run(t, "vmq-admin cluster leave node="+p[1].node+" -k")
	p[1].run(t, "until [ $(systemctl is-active mqadmin) = inactive ]; do sleep 1; done")
	p[0].expect(t, "vmq-admin cluster show | grep -c '^| VerneMQ@'", "1")
	j.startWorkers()
	j.expectEachOnce()
}

func (p pair) upgrade(t *testing.T) {
	backlog := queueJobs(t, p, 100, 0)
	t.Run("under load", func(t *testing.T) { // the name gives these jobs a group of their own
		underLoad(t, p, func() {
			for _, m := range p {
				before := m.countStarts(t)
				m.run(t, "dpkg --refuse-downgrade -i new/*.deb")
				p.awaitHealth(t)
				m.run(t, "cmp /usr/bin/broker /proc/$(vernemq getpid)/exe")
				if starts := m.countStarts(t) - before; starts != 1 {
					t.Errorf("the upgrade has started the broker %d times", starts)
				}
			}
		})
	})
	backlog.startWorkers()
	backlog.expectEachOnce()
}

func (m *machine) countStarts(t *testing.T) int {
	t.Helper()
	starts, err := strconv.Atoi(m.run(t, "grep -c 'broker serves' /var/log/vernemq/console.log"))
	if err != nil {
		t.Fatal(err)
	}
	return starts
}

func (p pair) restart(t *testing.T) {
	underLoad(t, p, func() {
		for _, m := range p {
			m.run(t, "mqadmin node safe-to-stop --wait --timeout 5m; systemctl restart vernemq")
			p.awaitHealth(t)
		}
	})
}

// kill ends the broker of the first machine with a signal. systemd must start it again.
func (p pair) kill(t *testing.T, signal string) {
	underLoad(t, p, func() {
		p[0].run(t, `
			mqadmin node safe-to-stop --wait --timeout 5m
			pid=$(vernemq getpid)
			kill -`+signal+` $pid
			while [ -e /proc/$pid ] || ! systemctl --quiet is-active mqadmin; do sleep 1; done`)
		p.awaitHealth(t)
	})
}

func (p pair) abort(t *testing.T) {
	p.kill(t, "ABRT")
	p[0].run(t, "grep SIGABRT /var/log/vernemq/crash.log")
}

func (p pair) reboot(t *testing.T, command string) {
	underLoad(t, p, func() {
		p[1].run(t, "mqadmin node safe-to-stop --wait --timeout 5m")
		p[1].reboot(t, command)
		p[1].expect(t, "vernemq ping", "pong")
		p.awaitHealth(t)
	})
}

// exceedMemoryLimit queues more than the brokers may keep in memory. Each node stores all jobs: its own, and the second
// copy of the others.
func (p pair) exceedMemoryLimit(t *testing.T) {
	const limit, jobSize = 320 << 20, 256 << 10
	for _, m := range p {
		m.run(t, fmt.Sprintf("systemctl set-property mqadmin MemoryMax=%d; systemctl restart vernemq", limit))
		m.expect(t, "vmq-admin metrics show | grep memory_budget_bytes", fmt.Sprint("gauge.memory_budget_bytes = ", limit*80/100))
		p.awaitHealth(t)
	}
	pids := []string{p[0].readProperty(t, "MainPID"), p[1].readProperty(t, "MainPID")}
	j := queueJobs(t, p, limit/jobSize*5/4, jobSize)
	j.startWorkers()
	j.expectEachOnce()
	for i, m := range p {
		m.run(t, "grep -x 'oom_kill 0' /sys/fs/cgroup/system.slice/mqadmin.service/memory.events; grep VmHWM /proc/$(vernemq getpid)/status")
		m.expect(t, "vernemq getpid", pids[i])
	}
}
