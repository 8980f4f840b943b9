package chaos

import (
	"context"
	"flag"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

var witnessCases = flag.String("witness", "", "run the tests of a pair with a witness, with the faults whose names match this regular expression")

// The waits that docs/guides/clustering.md promises.
const (
	maxBacklogWait    = 5 * time.Second
	maxDisconnectWait = 10 * time.Second
)

// witnessLab is a lab with the pair, whose third node is a witness once it has joined.
type witnessLab struct{ *lab }

// enterWitnessLab reports whether this is the process in which the test runs.
func enterWitnessLab(t *testing.T) bool {
	t.Helper()
	if *witnessCases == "" {
		t.Skip("takes minutes: run make chaos, or set -witness and -lab-runs")
	}
	requireLab(t)
	if !isInLab() {
		runInLab(t)
		return false
	}
	createBridge(t)
	return true
}

// TestWitnessFaults adds a witness to the pair under load, and then tries each single fault on each node and link.
func TestWitnessFaults(t *testing.T) {
	if !enterWitnessLab(t) {
		return
	}
	l := witnessLab{newLab(t, chooseSeed(t), 2, clustertest.Bin())}
	results := table{columns: []string{"fault", "acked", "lost", "twice", "backlog handed out", "clients disconnected"}}
	defer func() { t.Log(results.text("")) }()
	results.rows = append(results.rows, l.runWithJobs("the witness joins", func(context.Context) []string {
		l.addNode(l.addHost(t, clustertest.Bin(), []string{clustertest.WitnessRole}))
		return []string{"–", "–"}
	}))
	selected := regexp.MustCompile(*witnessCases)
	for _, fault := range l.listFaults() {
		if selected.MatchString(fault.name) {
			results.rows = append(results.rows, l.runWithJobs(fault.name, func(ctx context.Context) []string { return l.measureFault(ctx, fault) }))
		}
	}
}

// declareJobs returns the traffic of a new declared group, without clients.
func (l witnessLab) declareJobs(ctx context.Context) *traffic {
	f := l.traffic(true)
	f.root = f.name
	mustRun(ctx, l.t, l.nodes[0], "group", "add", "name="+f.name, "topic="+f.root+"/+", resumesExchanges)
	return f
}

// storeBacklog returns a group whose jobs wait on a node.
func (l witnessLab) storeBacklog(ctx context.Context, n *clustertest.Node, jobs, padding int) *traffic {
	f := l.declareJobs(ctx)
	p := f.addJobPublisher(n.MQTT)
	p.most = jobs
	if padding > 0 {
		p.suffix = func(int) string { return fmt.Sprintf("%*s", padding, "") }
	}
	f.report(p.run(ctx))
	return f
}

// runWithJobs runs disturb while each data node has a worker and a publisher that stay, and a publisher that moves. Workers
// have no common order, so each data node also has an ordinary subscriber, which moves. It returns a row of the results, which ends with the
// cells of disturb.
func (l witnessLab) runWithJobs(name string, disturb func(context.Context) []string) []string {
	ctx, cancel := context.WithTimeout(l.t.Context(), 5*patience)
	defer cancel()
	l.t.Log(name)
	f, ordinary := l.declareJobs(ctx), l.traffic(false)
	ordinary.root = f.root
	for i, n := range l.nodes[:2] {
		ordinary.subscriber(ctx, n)
		f.subscriber(ctx, n).addrs = addresses{n.MQTT}
		f.addJobPublisher(n.MQTT).interval = 50 * time.Millisecond
		f.addJobPublisher(n.MQTT, l.nodes[1-i].MQTT).interval = 50 * time.Millisecond
	}
	ordinary.receive(ctx)
	ordinary.pubs = f.pubs
	f.begin(ctx)
	time.Sleep(time.Second)
	cells := disturb(ctx)
	l.whole(ctx)
	time.Sleep(time.Second)
	o := l.finishExactly(ctx, name, f)
	l.expectOrdered(ordinary.end(ctx))
	return append([]string{name, fmt.Sprint(o.Acked), fmt.Sprint(o.Lost), fmt.Sprint(o.Twice)}, cells...)
}

// finishExactly waits until no node has a job of the group left, which could be a repeat, and then requires each job once. A single
// worker must get them in order. With a witness, no single fault excuses another order, even if a node has counted it in order_yielded.
func (l witnessLab) finishExactly(ctx context.Context, name string, f *traffic) outcome {
	f.stopSending()
	l.await(ctx, func(ctx context.Context) error {
		g, err := l.nodes[0].Group(ctx, f.name)
		if g.GetWaiting()+g.GetInFlight() > 0 {
			return fmt.Errorf("%s: jobs are stuck: %v", name, g)
		}
		return err
	})
	o := f.end(ctx)
	if o.Lost > 0 || o.Twice > 0 || o.Disordered > 0 || o.Acked == 0 {
		l.t.Errorf("%s: %+v", name, o)
	}
	return o
}

// measureFault returns how long the backlog of one data node takes to reach a worker of the other, and when the first one disconnects
// its clients. No worker changes nodes.
func (l witnessLab) measureFault(ctx context.Context, fault witnessFault) []string {
	const backlogSize = 100
	mustRun(ctx, l.t, l.nodes[0], "node", "safe-to-stop", "--wait", "--timeout", patience.String())
	nodes := l.findPositions(ctx)
	affected, survivor := nodes[follower], nodes[leader]
	if fault.loser == leader {
		affected, survivor = survivor, affected
	}
	backlog := l.storeBacklog(ctx, affected, backlogSize, 0)
	worker := backlog.subscriber(ctx, survivor)
	worker.addrs = addresses{survivor.MQTT}
	affectedClosed, survivorClosed := l.watchConnection(ctx, affected), l.watchConnection(ctx, survivor)

	repair := fault.begin(ctx, nodes)
	began := time.Now()
	online, leave := context.WithCancel(ctx)
	backlog.leave = leave
	backlog.receiving.Go(func() { backlog.report(worker.run(online, 0)) })
	// The command below waits for a silent node, and would add that time to the result.
	cadence.Await(ctx, 10*time.Millisecond, func() bool { return worker.count() >= backlogSize || time.Since(began) > 2*maxBacklogWait })
	l.await(ctx, func(context.Context) error {
		if got := worker.count(); got < backlogSize {
			shown := survivor.Admin(ctx, "group", "show", "name="+backlog.name) // it says where the other jobs are
			return fmt.Errorf("%s: the survivor has handed out %d of %d jobs:\n%s", fault.name, got, backlogSize, shown.Stdout)
		}
		return nil
	})
	cells := []string{l.checkWait(fault.name+": the backlog", time.Since(began), maxBacklogWait), "–"}
	time.Sleep(time.Until(began.Add(fault.lasts)))
	switch mustClose := fault.isCut && fault.loser != witness; {
	case len(survivorClosed) > 0 || len(affectedClosed) > 0 && fault.loser == witness:
		l.t.Errorf("%s: a node with a majority has disconnected a client", fault.name)
	case mustClose && len(affectedClosed) == 0:
		l.t.Errorf("%s: the node without a majority keeps its clients", fault.name)
	case mustClose:
		cells[1] = l.checkWait(fault.name+": the disconnect", (<-affectedClosed).Sub(began), maxDisconnectWait)
	}
	repair()
	l.whole(ctx)
	l.finishExactly(ctx, fault.name+", backlog", backlog)
	return cells
}

func (l witnessLab) checkWait(what string, waited, limit time.Duration) string {
	if waited > limit {
		l.t.Errorf("%s took %v, want at most %v", what, waited, limit)
	}
	return fmt.Sprintf("%.1f s", waited.Seconds())
}

// watchConnection connects an idle client until ctx ends. The channel gets the time at which its connection ends.
func (l witnessLab) watchConnection(ctx context.Context, n *clustertest.Node) <-chan time.Time {
	c, _, err := l.h.connect(ctx, n.MQTT, &packet.Connect{Version: packet.V311, ClientID: "idle on " + n.Name, CleanStart: true})
	if err != nil {
		l.t.Fatal(err)
	}
	context.AfterFunc(ctx, func() { c.nc.Close() })
	closed := make(chan time.Time, 1)
	go func() {
		c.recv()
		closed <- time.Now()
	}()
	return closed
}
