package advice

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

const groupFilter = "$share/billing/jobs/#"

// site is a simulated cluster with the declared group billing. Each node has accepted jobs of QoS 2, which are still waiting
// when a row begins, because no worker has connected yet. The operator works on n1.
type site struct {
	*operator
	cluster    *simulation.Cluster
	n1, n2, n3 *simulation.Node
	// worker completes the remaining jobs at the end. Rows that need it earlier call startWorker.
	worker  *simulation.Client
	workers []*simulation.Client
	jobs    []*simulation.Sending
	// remaining are the findings that doctor may still report at the end.
	remaining []finding.Kind
	// isRemarkLeft is set if group inspect goes on to report the row's kind, although it is no longer a problem.
	isRemarkLeft bool
	// heap is the memory of n1 in rows that measure it.
	heap heap
}

// setNetsplit returns the four netsplit settings with one value.
func setNetsplit(value string) map[string]string {
	settings := map[string]string{}
	for _, operation := range []string{"register", "publish", "subscribe", "unsubscribe"} {
		settings["allow_"+operation+"_during_netsplit"] = value
	}
	return settings
}

// inSite runs a test that has no finding.
func inSite(t *testing.T, r row, test func(*site)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(startSite(t, r)) })
}

func runOnSite(t *testing.T, r row) {
	synctest.Test(t, func(t *testing.T) {
		s := startSite(t, r)
		r.run(s)
		if !s.isRemarkLeft {
			s.expectGone()
		}
		s.expectJobsDone()
		s.expectQuiet(s.remaining...)
	})
}

func newSite(t *testing.T, c *simulation.Cluster) *site {
	s := &site{cluster: c}
	s.operator = &operator{
		t: t, pause: time.Second, limit: patience, onPause: s.restartEnded, describe: func() string { return c.History.About(40) },
	}
	nodes := slices.Concat(c.Nodes, make([]*simulation.Node, 2))
	s.n1, s.n2, s.n3 = nodes[0], nodes[1], nodes[2]
	s.workOn(s.n1)
	return s
}

func startSite(t *testing.T, r row) *site {
	settings := map[string]string{}
	if r.nodes == 0 {
		r.nodes, settings = 2, setNetsplit("on")
	}
	maps.Copy(settings, r.settings)
	c := simulation.New(t, simulation.Options{Spare: r.nodes, Apart: true, Settings: settings})
	s := newSite(t, c)
	s.kind = r.kind
	for _, n := range c.Nodes {
		n.Settings = map[string]string{}
	}
	if r.prepare != nil {
		r.prepare(s)
	}
	for _, n := range c.Nodes {
		if s.start(n); n != s.n1 {
			s.check(n.Join(s.n1))
		}
	}
	s.run("mqadmin cluster wait")
	s.run("mqadmin group add name=billing topic=jobs/#")
	s.worker = s.newWorker("worker", 2)
	for _, n := range c.Nodes {
		if !n.IsWitness {
			s.publishJobs(n, 5)
		}
	}
	s.awaitCopies()
	return s
}

// workOn makes the operator run the following commands on a node.
func (s *site) workOn(n *simulation.Node) { s.dial = n.DialAdmin }

func (s *site) start(n *simulation.Node) {
	s.t.Helper()
	s.check(startAsProgram(n))
}

// startAsProgram starts again as long as the broker asks for it, as it does for each step of a repair.
func startAsProgram(n *simulation.Node) error {
	err := n.Start()
	for i := 0; i < 5 && errors.Is(err, broker.ErrReopen); i++ {
		err = n.Start()
	}
	return err
}

func (s *site) restart(n *simulation.Node) {
	s.t.Helper()
	n.Stop()
	s.start(n)
}

// restartEnded does what the broker program does when a broker has to open its stores again.
func (s *site) restartEnded() {
	for _, n := range s.cluster.Nodes {
		if _, err := n.Ended(); errors.Is(err, broker.ErrReopen) {
			s.start(n)
		}
	}
}

func (s *site) awaitCopies() {
	s.t.Helper()
	s.await("the copies are current", func() error {
		for _, m := range s.n1.Parts().Members.Directory.Show().GetMembers() {
			if len(s.cluster.Nodes) > 1 && !m.GetWitness() && m.GetCopyState() != pb.CopyState_COPY_STATE_CURRENT {
				return fmt.Errorf("that of %s is %v", m.GetNode(), m.GetCopyState())
			}
		}
		return nil
	})
}

func (s *site) connect(cl *simulation.Client, n *simulation.Node) *simulation.Client {
	s.t.Helper()
	s.await(cl.ID+" is connected", func() error {
		_, err := cl.Connect(n)
		return err
	})
	return cl
}

func (s *site) newClient(id string) *simulation.Client { return s.cluster.Client(id, packet.V5, true) }

// newWorker returns a durable worker that behaves like Paho, and is not connected yet.
func (s *site) newWorker(id string, qos byte) *simulation.Client {
	w := s.newClient(id)
	w.DeliversAtRelease = qos == 2
	s.workers = append(s.workers, w)
	return w
}

func (s *site) startWorker(w *simulation.Client, n *simulation.Node, qos byte) *simulation.Client {
	s.t.Helper()
	s.check(s.connect(w, n).Subscribe(groupFilter, qos))
	return w
}

// sendJob publishes a job without waiting for the answer.
func (s *site) sendJob(publisher *simulation.Client, topic string) *simulation.Sending {
	job := publisher.Publish(topic, fmt.Sprint("job ", len(s.jobs)), 2, false)
	s.jobs = append(s.jobs, job)
	return job
}

// publishJobs returns when the node has accepted the jobs.
func (s *site) publishJobs(n *simulation.Node, count int) {
	s.t.Helper()
	publisher := s.connect(s.cluster.Client(fmt.Sprint("publisher ", len(s.jobs)), packet.V5, false), n)
	defer publisher.Disconnect()
	for range count {
		s.awaitAccepted(s.sendJob(publisher, "jobs/a"))
	}
}

func (s *site) awaitAccepted(m *simulation.Sending) {
	s.t.Helper()
	select {
	case <-m.Done():
	case <-time.After(time.Minute):
		s.fail("%s has no answer", m.Payload)
	}
	if !m.Kept {
		s.fail("%s was refused with %v", m.Payload, m.Refused)
	}
}

// expectJobsDone starts the worker, and waits until each job that a node has accepted is done.
func (s *site) expectJobsDone() {
	s.t.Helper()
	if s.worker.Connected() == nil {
		s.startWorker(s.worker, s.n1, 2)
	}
	s.await("all accepted jobs are done", func() error {
		var done, missing []string
		for _, w := range s.workers {
			done = append(done, w.Done()...)
		}
		for _, job := range s.jobs {
			if job.Kept && !slices.Contains(done, job.Payload) {
				missing = append(missing, job.Payload)
			}
		}
		if missing != nil {
			return fmt.Errorf("missing: %q", missing)
		}
		return nil
	})
}
