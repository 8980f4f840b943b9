package chaos

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math"
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

var backlogJobs = flag.Int("backlog", 30_000, "waiting jobs with which the cost of `group show` is compared to that with 5,000")

// TestGroupSurvivesAKill kills either of two nodes under load and with a backlog, with or without its disk. All clients are durable,
// move to the other node and resend.
func TestGroupSurvivesAKill(t *testing.T) {
	t.Parallel()
	skipRace(t)
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	for i := range 4 {
		t.Run(fmt.Sprintf("n%d,disk=%v", 1+i%2, i < 2), func(t *testing.T) {
			t.Parallel()
			for run := range repeat(max(*runs/2, 1)) {
				t.Run(fmt.Sprint(run), func(t *testing.T) { killUnderGroup(t, i%2, i < 2, (i+run)%2 == 0) })
			}
		})
	}
}

// resumesExchanges is the setting for workers that keep their state across connections, and must get each QoS 2 job exactly once.
// The tests that crash a node or cut it off are about this option, because the default makes a dead letter of each interrupted job.
const resumesExchanges = "unconfirmed=complete"

func killUnderGroup(t *testing.T, victim int, keepsDisk, isDeclared bool) {
	ctx := t.Context()
	r := newRing(ctx, t, chooseSeed(t), 2, clustertest.PairTuning()...)
	f := r.ownTraffic(true)
	if isDeclared {
		mustRun(ctx, t, r.nodes[0], "group", "add", "name="+f.name, "topic="+f.root+"/+", resumesExchanges)
	}
	for _, n := range r.nodes {
		f.subscriber(ctx, n)
		f.publishers(n)
	}
	r.awaitCopies(ctx)
	f.send(ctx)
	f.advance(ctx, 300)
	online, leave := context.WithCancel(ctx)
	f.leave = leave
	for _, s := range f.subs {
		f.receiving.Go(func() { f.report(s.run(online, 0)) })
	}
	f.advance(ctx, 20+r.rng.IntN(200))
	if keepsDisk {
		r.kill(r.nodes[victim])
	} else {
		r.destroy(r.nodes[victim])
	}
	if f.advance(ctx, 100); keepsDisk {
		r.start(ctx, r.nodes[victim])
		r.changeAccounts(ctx)
		f.advance(ctx, 100)
		f.stopSending()
		r.awaitGroup(f.name, func(g *pb.Group) bool {
			return g.GetWaiting()+g.GetInFlight() == 0 && (!isDeclared || g.GetAccepted() == g.GetCompleted())
		})
	}
	o := f.finish(ctx)
	if t.Logf("%+v", o); o.Lost+o.Twice+o.Forgotten+o.Refused > 0 || o.Wrong != "" {
		t.Fail()
	}
}

// TestGroupShowCostsTheSameWithAnyBacklog counts the bytes that the broker allocates, because reading a job allocates it.
func TestGroupShowCostsTheSameWithAnyBacklog(t *testing.T) {
	t.Parallel()
	skipRace(t)
	ctx := t.Context()
	r := newRing(ctx, t, 1, 1)
	n, waiting, costs := r.nodes[0], 0, []int{}
	mustRun(ctx, t, n, "group", "add", "name=g", "topic=#")
	for _, jobs := range []int{5000, *backlogJobs} {
		r.fillGroup(ctx, n, jobs-waiting)
		waiting = jobs
		least := math.MaxInt // the store may be compacting
		for range 4 {
			before := r.sumCounter(ctx, "go_gc_heap_allocs_bytes", n)
			for range 5 {
				r.awaitGroup("g", func(g *pb.Group) bool { return g.GetWaiting() == int64(jobs) })
			}
			least = min(least, r.sumCounter(ctx, "go_gc_heap_allocs_bytes", n)-before)
		}
		t.Logf("%d jobs: %d bytes for each command", jobs, least/5)
		costs = append(costs, least)
	}
	if costs[0] == 0 || costs[1] > costs[0]*3/2 {
		t.Errorf("the cost has grown from %d to %d bytes", costs[0], costs[1])
	}
}

func (r *ring) fillGroup(ctx context.Context, n *clustertest.Node, jobs int) {
	t := r.t
	c, _, err := r.h.dial(ctx, addresses{n.MQTT}, "filler", packet.V311)
	if err != nil {
		t.Fatal(err)
	}
	defer c.nc.Close()
	const burst, pubackSize = 5000, 4
	for ; jobs > 0; jobs -= burst {
		var b []byte
		for i := range min(jobs, burst) {
			b = packet.AppendPublish(b, packet.V311, &packet.Publish{Topic: "jobs", Payload: []byte("job"), QoS: 1, PacketID: uint16(i + 1)})
		}
		c.nc.SetDeadline(time.Now().Add(patience))
		if _, err = c.nc.Write(b); err == nil {
			_, err = io.CopyN(io.Discard, c.nc, int64(min(jobs, burst)*pubackSize))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
