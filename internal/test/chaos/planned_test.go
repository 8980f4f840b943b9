package chaos

import (
	"context"
	"flag"
	"fmt"
	"net"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
)

var plannedCases = flag.String("planned", "^pair: (drain|leave)$",
	"run the planned actions whose names, such as \"pair: drain\", match this regular expression")

const (
	plannedWorkers = 4
	// plannedWork is the time that a worker needs for a job. The publishers are faster than the workers.
	plannedWork = 20 * time.Millisecond
)

// plannedAction is what an operator does to the node that has all workers and half of the publishers.
type plannedAction struct {
	name string
	run  func(*traffic, context.Context, *clustertest.Node)
}

// The stop is the standard that the others must meet.
var plannedActions = []plannedAction{
	{"stop", (*traffic).stopAndStart},
	{"drain", (*traffic).drainNode},
	{"rebalance", (*traffic).rebalance},
	{"leave", (*traffic).leaveCluster},
	{"listener stop", (*traffic).stopListener},
	{"reload", (*traffic).reload},
}

// TestPlannedActions sends QoS 2 jobs to the busy workers of a group that has the defaults. Each job must be done once, and none may
// become a dead letter.
func TestPlannedActions(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	seed, selected := chooseSeed(t), regexp.MustCompile(*plannedCases)
	results := table{columns: []string{"action", "acked", "never done", "done twice", "dead letters"}}
	for _, top := range []topology{plainPair, threeNodes} {
		for _, action := range plannedActions {
			name := fmt.Sprintf("%s: %s", top, action.name)
			if !selected.MatchString(name) {
				continue
			}
			seed++
			t.Run(name, func(t *testing.T) {
				o, dead := top.form(t, seed, clustertest.Bin()).runPlanned(t.Context(), action)
				results.rows = append(results.rows, []string{name, fmt.Sprint(o.Acked), fmt.Sprint(o.Lost), fmt.Sprint(o.Twice), fmt.Sprint(dead)})
				if o.Lost+o.Twice+o.Refused > 0 || dead > 0 {
					t.Errorf("%d dead letters, and %+v", dead, o)
				}
			})
		}
	}
	t.Log(results.text(""))
}

func (r *ring) runPlanned(ctx context.Context, action plannedAction) (o outcome, deadLetters int64) {
	ctx, cancel := context.WithTimeout(ctx, 5*patience)
	defer cancel()
	f, n := r.ownTraffic(true), r.nodes[1]
	mustRun(ctx, r.t, n, installation.AddGroup(f.name, f.root+"/+").Args...)
	for range plannedWorkers {
		f.subscriber(ctx, n).rejects = func(*packet.Publish) bool {
			time.Sleep(plannedWork)
			return false
		}
	}
	for _, at := range slices.Repeat(r.nodes[:2], plannedWorkers/2) {
		f.addJobPublisher(r.from(at)...).interval = plannedWork * 3 / 4
	}
	f.begin(ctx)
	f.advance(ctx, 100)
	mustRun(ctx, r.t, n, "node", "safe-to-stop", "--wait", "--timeout", patience.String())
	r.h.add("FAULT %s, %s", action.name, n.Name)
	action.run(f, ctx, n)
	f.advance(ctx, 50)
	f.stopSending()
	g := r.awaitEmpty(ctx, f.name)
	f.leave() // a job is done before it is acknowledged, so no further one can arrive
	f.receiving.Wait()
	return f.count(), g.GetDeadLetters()
}

func (f *traffic) stopAndStart(ctx context.Context, n *clustertest.Node) {
	f.report(n.Stop(patience))
	f.advance(ctx, 20)
	f.start(ctx, n)
	f.whole(ctx)
}

func (f *traffic) drainNode(ctx context.Context, n *clustertest.Node) {
	defer n.Disturb()()
	mustRun(ctx, f.t, n, "node", "drain")
	f.advance(ctx, 20)
	mustRun(ctx, f.t, n, "node", "uncordon")
}

// rebalance accepts that the clients return to their node, as they do without a load balancer.
func (f *traffic) rebalance(ctx context.Context, n *clustertest.Node) {
	const staysUneven = 8
	defer disturb(f.nodes...)()
	if r := n.Admin(ctx, "cluster", "rebalance", "--must-change"); r.Code != 0 && r.Code != staysUneven {
		f.t.Fatalf("cluster rebalance: %+v", r)
	}
}

func (f *traffic) leaveCluster(ctx context.Context, n *clustertest.Node) {
	defer n.Disturb()()
	if r := f.nodes[0].Admin(ctx, "cluster", "leave", "node="+n.Name, "-k"); r.Code != 0 {
		f.t.Errorf("cluster leave: %+v", r) // the jobs can still be counted
	}
}

func (f *traffic) stopListener(ctx context.Context, n *clustertest.Node) {
	defer n.Disturb()()
	host, port, _ := net.SplitHostPort(n.MQTT)
	mustRun(ctx, f.t, n, "listener", "stop", "address="+host, "port="+port, "-k")
	f.advance(ctx, 20)
	mustRun(ctx, f.t, n, "listener", "restart", "address="+host, "port="+port)
}

// reload must not disconnect any client.
func (f *traffic) reload(ctx context.Context, n *clustertest.Node) {
	if r := n.Broker(ctx, "reload"); r.Code != 0 {
		f.t.Fatalf("broker reload: %+v", r)
	}
}
