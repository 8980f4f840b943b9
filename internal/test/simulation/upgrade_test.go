package simulation_test

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

var upgradeSeeds = flag.Uint64("upgrade-seeds", 3, "seeds of TestUpgradeSurvivesPowerFailures")

// upgrade is a pair that begins with the formats of the previous release, and has jobs under way at each step.
type upgrade struct {
	*workQueue
	producer, worker *simulation.Client
	sent             []*simulation.Sending
}

func inUpgrade(t *testing.T, seed uint64, test func(*upgrade)) {
	o := pairWith()
	o.Seed, o.SyncTime, o.WindowBytes = seed, time.Millisecond, 32<<10
	o.Nodes, o.Spare, o.Apart = 0, 3, true // the test starts the nodes
	bubble(t, o, func(c *simulation.Cluster) {
		for _, n := range c.Nodes[:2] {
			n.AdjustSystem = func(sys *broker.System) { sys.MaxLevel = state.LevelOfPreviousRelease }
			startNode(c, n)
		}
		mustJoin(c, c.Nodes[1], c.Nodes[0])
		awaitCopies(c)
		u := &upgrade{workQueue: &workQueue{Cluster: c}}
		u.producer, u.worker = connect(c, "producer", 5, true, c.Nodes[0]), newWorker(c, "worker", true, c.Nodes[1])
		test(u)
		u.expectEachJobOnce()
	})
}

// sendJobs returns while its jobs are on their way. Every other one is large enough for a body of its own.
func (u *upgrade) sendJobs() {
	for range 30 {
		n := len(u.sent)
		u.sent = append(u.sent, u.producer.Publish("jobs", fmt.Sprintf("%05d%*s", n, n%2*2000, ""), 2, false))
	}
	time.Sleep(time.Duration(u.Number(20_000)) * time.Microsecond)
}

// cutPower fails one node or both.
func (u *upgrade) cutPower() {
	victims := [][]*simulation.Node{u.Nodes[:1], u.Nodes[1:2], u.Nodes[:2]}[u.Number(3)]
	for _, n := range victims {
		n.PowerOff()
	}
	for _, n := range victims {
		startNode(u.Cluster, n)
	}
	u.resume()
}

func (u *upgrade) resume() {
	u.AwaitSettled()
	awaitCopies(u.Cluster)
	reconnectAll(u.Cluster, u.Nodes[0], u.producer)
	reconnectAll(u.Cluster, u.Nodes[1], u.worker)
}

func (u *upgrade) install(n *simulation.Node) {
	u.sendJobs()
	n.Stop()
	n.AdjustSystem = nil
	startNode(u.Cluster, n)
	u.resume()
}

func (u *upgrade) finalize() error {
	conn, err := u.Nodes[0].DialAdmin(u.T.Context())
	if err == nil {
		_, err = pb.NewClusterServiceClient(conn).FinalizeUpgrade(u.T.Context(), &pb.FinalizeUpgradeRequest{})
	}
	return err
}

func (u *upgrade) awaitJournals(want bool) {
	u.T.Helper()
	u.Await(fmt.Sprint("the stores have a journal: ", want), func() error {
		if slices.ContainsFunc(u.Nodes, func(n *simulation.Node) bool { return n.Running() && n.Parts().Store.HasJournal() != want }) {
			return errors.New("one differs")
		}
		return nil
	})
}

func (u *upgrade) expectEachJobOnce() {
	u.awaitAnswers(u.sent)
	time.Sleep(time.Minute)
	var want []string
	for _, s := range u.sent {
		if !s.Kept {
			u.T.Errorf("job %.5s was refused with 0x%02X", s.Payload, byte(s.Refused))
		}
		want = append(want, s.Payload)
	}
	if got := slices.Sorted(slices.Values(payloads(u.worker))); !slices.Equal(got, want) {
		u.T.Errorf("the worker has got %.5q, want each of %d jobs once", got, len(want))
	}
}

func TestUpgradeSurvivesPowerFailures(t *testing.T) {
	t.Parallel()
	for seed := *firstSeed; seed < *firstSeed+*upgradeSeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inUpgrade(t, seed, func(u *upgrade) {
				for _, n := range u.Nodes[:2] {
					u.install(n)
					u.sendJobs()
					u.cutPower()
					u.awaitJournals(false)
				}
				u.sendJobs()
				u.must(u.finalize()) // the stores and their copies change to the journal during the next commits
				u.sendJobs()
				u.cutPower()
				u.awaitJournals(true)
				u.sendJobs()
				u.cutPower()
			})
		})
	}
}

// A new store has a journal, which a node of the previous release could not hold.
func TestNewNodeHasNoJournalUntilTheClusterIsFinalized(t *testing.T) {
	t.Parallel()
	inUpgrade(t, 1, func(u *upgrade) {
		u.install(u.Nodes[0])
		u.install(u.Nodes[1])
		added := u.Nodes[2]
		startNode(u.Cluster, added)
		mustJoin(u.Cluster, added, u.Nodes[0])
		awaitCopies(u.Cluster)
		u.awaitJournals(false)
		reconnectAll(u.Cluster, added, u.worker)
		u.sendJobs()
		u.must(u.finalize())
		u.awaitJournals(true)
	})
}
