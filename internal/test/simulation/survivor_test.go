package simulation_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// pairWith returns the options for two nodes that may serve alone, with further keys and values.
func pairWith(settings ...string) simulation.Options {
	o := simulation.Options{Seed: 1, Nodes: 2, Settings: maps.Clone(servingAlone)}
	for pair := range slices.Chunk(settings, 2) {
		o.Settings[pair[0]] = pair[1]
	}
	return o
}

// killFirst kills the first node of two, and returns the other one when it has noticed.
func killFirst(c *simulation.Cluster) *simulation.Node {
	awaitCopies(c)
	c.Nodes[0].Kill()
	time.Sleep(10 * time.Second)
	return c.Nodes[1]
}

func powerCycle(c *simulation.Cluster, n *simulation.Node) {
	n.PowerOff()
	startNode(c, n)
	time.Sleep(10 * time.Second)
}

// expectReadiness checks the reasons why a node is not ready.
func expectReadiness(c *simulation.Cluster, n *simulation.Node, want ...string) {
	c.T.Helper()
	var got []string
	isReady := false
	for _, s := range n.Parts().Metrics.Samples() {
		if isReady = isReady || s.Name == "node_ready" && s.Value == 1; s.Name == "node_not_ready" && s.Value == 1 {
			got = append(got, s.Labels[0].Value)
		}
	}
	if !slices.Equal(got, want) || isReady != (len(want) == 0) {
		c.T.Fatalf("ready: %v, reasons %v, want %v", isReady, got, want)
	}
}

func TestSurvivorOutlastsOverwrittenChanges(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("metadata.max_overlay_commands", "40"), func(c *simulation.Cluster) {
		f := newFailover(c, c.Nodes[1])
		survivor := killFirst(c)
		f.reconnect(survivor)
		f.sub.Will = &packet.Will{Topic: "will", Payload: []byte("gone")}
		for i := range 60 {
			publish(c, f.pub, "state", fmt.Sprint(i), 1, true)
			f.sub.Disconnect()
			if _, err := f.sub.Connect(survivor); err != nil {
				c.T.Fatalf("round %d: %v", i, err)
			}
			subscribe(c, f.sub, "t", 2)
			once := connect(c, fmt.Sprint("once", i), 5, false, survivor)
			subscribe(c, once, "reply/"+once.ID, 1)
			subscribe(c, once, "$share/g/jobs", 2)
			once.Disconnect()
			time.Sleep(time.Second)
		}
		expectReadiness(c, survivor)
		f.sub.Disconnect()
		f.publish(5)
		powerCycle(c, survivor)
		startNode(c, c.Nodes[0])
		c.AwaitSettled()
		f.reconnect(c.Nodes[0])
		reader := connect(c, "reader", 5, false, c.Nodes[0])
		subscribe(c, reader, "state", 1)
		expect(c, reader, "59")
	})
}

func TestSurvivorWithAFullJournalIsNotReadyButCanBan(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("metadata.max_overlay_commands", "10"), func(c *simulation.Cluster) {
		survivor := killFirst(c)
		noisy := connect(c, "noisy", 5, false, survivor)
		for i := range 15 {
			noisy.Publish(fmt.Sprint("state/", i), "x", 0, true)
			time.Sleep(time.Second)
		}
		expectReadiness(c, survivor, "journal_full")
		if _, err := survivor.Parts().Bans.Add(c.T.Context(), ban.Ban{Target: ban.Target{Kind: ban.ByClient, Name: "noisy"}}); err != nil {
			c.T.Fatal(err)
		}
		if time.Sleep(time.Second); noisy.Connected() != nil {
			c.T.Error("the banned client is still connected")
		}
		powerCycle(c, survivor)
		expectReadiness(c, survivor, "journal_full")
		startNode(c, c.Nodes[0])
		c.AwaitSettled()
		for _, n := range c.Nodes {
			connect(c, "quiet", 5, false, n).Disconnect()
			if _, err := noisy.Connect(n); err == nil {
				c.T.Errorf("%s admits the banned client", n.Name)
			}
		}
	})
}

func TestRestartedSurvivorAppliesRulesUnlessForbidden(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ settings, reasons []string }{{}, {[]string{"vmq_users.allow_stale", "off"}, []string{"users_stale"}}} {
		bubble(t, pairWith(tc.settings...), func(c *simulation.Cluster) {
			rule := &metapb.Rule{Topic: "t", Access: 1}
			if _, err := c.Nodes[0].Parts().Meta.Provision(c.T.Context(), &metapb.Provision{Rules: []*metapb.Rule{rule}}); err != nil {
				c.T.Fatal(err)
			}
			survivor := killFirst(c)
			powerCycle(c, survivor)
			expectReadiness(c, survivor, tc.reasons...)
		})
	}
}

func TestSurvivorSavesTheCopy(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		f := newFailover(c, c.Nodes[1])
		survivor := killFirst(c)
		check := func(want []string) {
			c.T.Helper()
			file, contents := mustSave(c, survivor, true)
			if !slices.Equal(contents.GetCopiedNodes(), []string{f.home.FullName()}) {
				c.T.Errorf("the file has %v", contents)
			}
			target := restoreIntoNew(c.T, file, simulation.Options{Seed: 1, Nodes: 1})
			expectOnly(target, connect(target, "sub", 5, true, target.Nodes[0]), want...)
		}
		f.publish(3)
		check(f.sent)
		f.reconnect(survivor) // the copy and the spool keep the messages that the client completes here
		f.sub.Disconnect()
		time.Sleep(time.Second)
		f.publish(2)
		check(f.sent[8:])
		powerCycle(c, survivor)
		check(f.sent[8:])
	})
}

func TestSeparateCopiesSurviveAMove(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("overlapping_subscriptions", "separate"), func(c *simulation.Cluster) {
		sub := connect(c, "sub", 5, true, c.Nodes[0])
		for _, filter := range []string{"t", "t/#", "+"} {
			subscribe(c, sub, filter, 2)
		}
		sub.Disconnect()
		time.Sleep(time.Second)
		for i, n := range c.Nodes {
			publish(c, connect(c, fmt.Sprint("pub", i), 5, false, n), "t", fmt.Sprint(i), 2, false)
		}
		if _, err := sub.Connect(c.Nodes[1]); err != nil {
			c.T.Fatal(err)
		}
		expect(c, sub, "0", "0", "0", "1", "1", "1")
	})
}

// The node returns as the survivor stops waiting for it. With some seeds it outdates its copy before the survivor's link is up.
func TestClientWaitsForANodeThatIsReturning(t *testing.T) {
	t.Parallel()
	runSeeds(t, 60, 0, func(t *testing.T, seed uint64) {
		o := pairWith()
		o.Seed = seed
		bubble(t, o, func(c *simulation.Cluster) {
			f, connected := newFailover(c, c.Nodes[0]), make(chan error, 1)
			f.home.PowerOff()
			c.Split(c.Nodes[:1], c.Nodes[1:]) // the host refuses no connection
			go func() {
				time.Sleep(700 * time.Millisecond)
				_, err := f.sub.Connect(c.Nodes[1])
				connected <- err
			}()
			time.Sleep(4200*time.Millisecond + time.Duration(seed%8)*30*time.Millisecond)
			c.Net.SetLoss(4)
			time.AfterFunc(time.Millisecond, c.Heal)
			startNode(c, f.home)
			if err, failures := <-connected, c.History.About(1, "cannot be fetched"); err != nil || failures != "" {
				c.T.Errorf("seed %d: the client was served without its messages: %v %s", seed, err, failures)
			}
		})
	})
}
