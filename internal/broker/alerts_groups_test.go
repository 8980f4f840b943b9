package broker

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// isRisingGauge reports whether a gauge keeps rising while its cause continues.
func isRisingGauge(name string) bool {
	return slices.Contains([]string{"cluster_spool_bytes", "group_jobs_waiting", "group_oldest_job_seconds", "group_member_silent_seconds"},
		strings.TrimPrefix(name, "vernemq_"))
}

// fillGroup declares a group, and publishes jobs up to its limit.
func (l *alertLab) fillGroup() {
	d := groupinfo.NewDeclaration(groupinfo.Key{Name: "g", Filter: "jobs"})
	d.MaxMessages, d.Window = 3, 1
	l.check(l.meta.PutGroup(l.t.Context(), nil, &d))
	publisher := enter(l.t, l.Broker, "publisher", packet.Connect{CleanStart: true})
	for range d.MaxMessages {
		publisher.publish("jobs")
	}
	poll.Until(l.t, "the backlog", func() bool { return metric(l.Broker, "group_jobs_accepted") == d.MaxMessages })
}

// hangWorker gives a job of a backlog to a worker that does not acknowledge it.
func (l *alertLab) hangWorker() {
	enter(l.t, l.Broker, "worker", packet.Connect{CleanStart: true}).subscribe("$share/g/jobs")
	l.fillGroup()
	l.awaitMetric("group_member_silent_seconds")
	l.awaitMetric("group_oldest_job_seconds")
}

// interruptWorker has a worker confirm the receipt of a QoS 2 job, and complete it on its next connection.
func (l *alertLab) interruptWorker() {
	durable := packet.Connect{SessionExpiry: 3600, HasSessionExpiry: true}
	worker := enter(l.t, l.Broker, "worker", durable)
	worker.write(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "$share/g/jobs", QoS: 2}}})
	worker.read()
	l.awaitMetric("group_members_online")
	enter(l.t, l.Broker, "publisher", packet.Connect{CleanStart: true}).write(&packet.Publish{QoS: 2, PacketID: 1, Topic: "jobs"})
	id := worker.read().(*packet.Publish).PacketID
	worker.write(&packet.Ack{Kind: packet.TypePubrec, PacketID: id})
	worker.read()
	worker.nc.Close()
	worker = enter(l.t, l.Broker, "worker", durable)
	worker.read()
	worker.write(&packet.Ack{Kind: packet.TypePubcomp, PacketID: id})
	l.awaitMetric("group_jobs_unconfirmed")
}

// failWorker reports that all jobs of a built-in member fail.
func (l *alertLab) failWorker() {
	d := groupinfo.NewDeclaration(groupinfo.Key{Name: "g", Filter: "jobs"})
	l.check(l.meta.PutGroup(l.t.Context(), nil, &d))
	m, err := l.workers.Join(l.t.Context(), worker.Options{Group: d.Key, Name: "command", Window: 1})
	l.check(err)
	l.t.Cleanup(m.Leave)
	l.workers.SetFailure(m.ClientID(), errors.New("exit status 2"))
	l.awaitMetric("group_members_failing")
}

// failJobs has an MQTT worker ask for a retry of each job.
func (l *alertLab) failJobs(count int) {
	d := groupinfo.NewDeclaration(groupinfo.Key{Name: "g", Filter: "jobs"})
	d.RetryDelay, d.MaxRetryDelay = time.Hour, time.Hour
	l.check(l.meta.PutGroup(l.t.Context(), nil, &d))
	worker, publisher := enter(l.t, l.Broker, "worker", packet.Connect{CleanStart: true}), enter(l.t, l.Broker, "publisher", packet.Connect{CleanStart: true})
	worker.subscribe("$share/g/jobs")
	for range count {
		publisher.publish("jobs")
		id := worker.read().(*packet.Publish).PacketID
		worker.write(&packet.Publish{Topic: fmt.Sprint("$job/retry/", id)})
		worker.write(&packet.Ack{Kind: packet.TypePuback, PacketID: id})
	}
	poll.Until(l.t, "the failures", func() bool { return metric(l.Broker, "group_attempts_failed") == int64(count) })
}

func (l *alertLab) fillPausedGroup() {
	d := groupinfo.NewDeclaration(groupinfo.Key{Name: "g", Filter: "jobs"})
	d.Paused = true
	l.check(l.meta.PutGroup(l.t.Context(), nil, &d))
	l.awaitMetric("group_paused")
	enter(l.t, l.Broker, "publisher", packet.Connect{CleanStart: true}).publish("jobs")
	l.awaitMetric("group_paused_growth")
}

// The rule GroupJobsFailing combines the figures of several nodes.
func TestSystemAlertOnFailingJobs(t *testing.T) {
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("needs promtool, of Debian's package prometheus")
	}
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", "testdata/failing-jobs.yaml").CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
