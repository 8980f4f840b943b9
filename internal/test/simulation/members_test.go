package simulation_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// parkSessions leaves count durable sessions on a node, each subscribed to a topic of its own.
func parkSessions(c *simulation.Cluster, n *simulation.Node, count int) []*simulation.Client {
	c.T.Helper()
	clients, errs := make([]*simulation.Client, count), make([]error, count)
	var wg sync.WaitGroup
	for i := range clients {
		clients[i] = c.Client(fmt.Sprint("parked", i), 5, true)
		wg.Go(func() {
			time.Sleep(time.Duration(i) * time.Millisecond)
			if _, errs[i] = clients[i].Connect(n); errs[i] == nil {
				errs[i] = clients[i].Subscribe("for/"+clients[i].ID, 1)
			}
			clients[i].Disconnect()
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		c.T.Fatal(err)
	}
	return clients
}

// The removal of a dead node refuses no publish, takes a few round trips for hundreds of sessions, writes a few log
// lines, and leaves no transfer that waits for the node.
func TestRemovalOfDeadNodeWithManySessions(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 51, Nodes: 3, Settings: oneCopy}, func(c *simulation.Cluster) {
		dead := c.Nodes[2]
		clients := parkSessions(c, dead, 200)
		watched := clients[99] // moves last, in the order of client ids
		pub := connect(c, "pub", 5, false, c.Nodes[1])
		dead.Kill()
		time.Sleep(5 * time.Second)
		c.Net.SetDelay(20 * time.Millisecond)

		began, left := time.Now(), make(chan error, 1)
		go func() { left <- c.Nodes[0].Leave(dead.FullName()) }()
		var want []string
		for len(left) == 0 {
			want = append(want, fmt.Sprint(len(want)))
			publish(c, pub, "for/"+watched.ID, want[len(want)-1], 1, false)
		}
		if err := <-left; err != nil || time.Since(began) > 2*time.Second {
			c.T.Errorf("the removal took %v: %v", time.Since(began), err)
		}
		c.Net.SetDelay(0)
		time.Sleep(5 * time.Minute)
		if log := c.History.About(1000, "cannot be fetched"); strings.Count(log, "cannot be fetched") > 10 {
			c.T.Errorf("too many warnings:\n%s", log)
		}
		for _, n := range c.Nodes[:2] {
			for _, s := range n.Parts().Metrics.Samples() {
				if s.Name == "cluster_sessions_incomplete" && s.Value != 0 {
					c.T.Errorf("%d sessions on %s still wait for the removed node", s.Value, n.Name)
				}
			}
		}
		if disks := c.Nodes[0].Parts().Losses.Disks(loss.MaxSince); len(disks) != 1 || disks[0].Sessions != len(clients) {
			c.T.Errorf("lost disks: %+v, want one with %d sessions", disks, len(clients))
		}
		if present, err := watched.Connect(c.Nodes[0]); err != nil || !present {
			c.T.Fatalf("session present: %v, error: %v", present, err)
		}
		expect(c, watched, want...)
	})
}

// A cluster of seven survives the loss of three voters, one after the other, because non-voters replace them.
func TestNonVotersReplaceDeadVoters(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 52, Nodes: 7}, func(c *simulation.Cluster) {
		for range 3 {
			voters := c.Leader().Parts().Meta.Status().Voters
			i := slices.IndexFunc(c.Nodes, func(n *simulation.Node) bool { return n.Running() && slices.Contains(voters, n.Parts().Node) })
			c.Nodes[i].Kill()
			time.Sleep(10 * time.Second)
			c.AwaitSettled()
		}
		connect(c, "client", 5, true, c.Leader())
		if voters := c.Leader().Parts().Meta.Status().Voters; len(voters) != 5 {
			c.T.Errorf("%d voters, want 5", len(voters))
		}
	})
}

// Members that all have new addresses find each other through cluster.seeds, or through a join without them.
func TestAllMembersHaveNewAddresses(t *testing.T) {
	t.Parallel()
	for _, hasSeeds := range []bool{true, false} {
		t.Run(fmt.Sprint("seeds: ", hasSeeds), func(t *testing.T) {
			bubble(t, simulation.Options{Seed: 56, Nodes: 3}, func(c *simulation.Cluster) {
				for _, n := range c.Nodes {
					n.Stop()
					n.Renumber()
					n.HasSeeds = hasSeeds
				}
				startApart(c, 0, 0, 0)
				for _, n := range c.Nodes[1:] {
					if hasSeeds {
						break
					}
					if err := n.Join(c.Nodes[0]); err != nil {
						c.T.Fatal(err)
					}
				}
				oneCluster(c)
			})
		})
	}
}

// A node that was cut off closes the connections that the cluster has ended meanwhile. It must not report a takeover.
func TestCutOffNodeGivesTheTrueReason(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 57, Nodes: 3, Settings: keepingClients}, func(c *simulation.Cluster) {
		alone := c.Nodes[2]
		cl := connect(c, "stays", 5, true, alone)
		c.Split([]*simulation.Node{alone}, c.Nodes[:2])
		time.Sleep(10 * time.Second)
		c.Heal()
		<-cl.Gone()
		time.Sleep(time.Second)
		if info, _ := alone.Parts().Queues.Info(message.SessionID{ClientID: cl.ID}); !strings.Contains(info.OfflineReason, "cut off from its cluster") {
			c.T.Errorf("the reason is %q", info.OfflineReason)
		}
	})
}

// A former node that is cut off from the leader cannot hand a queue over, and says so at once.
func TestConnectDoesNotWaitForNodeWithoutLeader(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 58, Nodes: 3, Settings: oneCopy}, func(c *simulation.Cluster) {
		leader := c.Leader()
		others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *simulation.Node) bool { return n == leader })
		cl := connect(c, "moves", 5, true, others[0])
		subscribe(c, cl, "t", 1)
		cl.Disconnect()
		publish(c, connect(c, "pub", 5, false, leader), "t", "queued", 1, false)
		c.Split([]*simulation.Node{leader}, others[:1])
		time.Sleep(10 * time.Second)
		began := time.Now()
		if _, err := cl.Connect(others[1]); err != nil || time.Since(began) > time.Second {
			c.T.Errorf("CONNECT took %v: %v", time.Since(began), err)
		}
		c.Heal()
		expect(c, cl, "queued")
	})
}

// A member that was down during a join catches up even if the new member leads, which it has never heard of.
func TestMemberFollowsLeaderThatJoinedMeanwhile(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 59, Nodes: 3, Spare: 2, Settings: oneCopy}, func(c *simulation.Cluster) {
		absent := c.Nodes[0]
		awaitLinks := func(want int, nodes ...*simulation.Node) {
			c.Await("the running members are linked", func() error {
				for _, n := range nodes {
					if links := countLinks(n); links != want {
						return fmt.Errorf("%s has %d links", n.Name, links)
					}
				}
				return nil
			})
		}
		absent.Stop()
		awaitLinks(1, c.Nodes[1:3]...)
		for _, n := range c.Nodes[3:] {
			if err := errors.Join(n.Start(), n.Join(c.Nodes[1])); err != nil {
				c.T.Fatal(err)
			}
		}
		awaitLinks(3, c.Nodes[1:]...)
		for _, n := range c.Nodes[1:3] { // one of the new members has to lead afterwards
			if err := c.Nodes[3].Leave(n.FullName()); err != nil {
				c.T.Fatal(err)
			}
			n.Stop()
		}
		if err := absent.Start(); err != nil {
			c.T.Fatal(err)
		}
		c.AwaitSettled()
		connect(c, "client", 5, true, absent)
	})
}

// Of two connections with one client id, the one that the majority has accepted during the netsplit stays, even if it
// is the earlier one. A connection from before the netsplit gives way to the client's new one.
func TestConnectionThatStaysAfterNetsplit(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 60, Nodes: 3, Settings: netsplit}, func(c *simulation.Cluster) {
		majority, alone := c.Nodes[0], c.Nodes[2]
		before := connect(c, "moved", 5, true, majority)
		time.Sleep(time.Second)
		c.Split([]*simulation.Node{alone}, c.Nodes[:2])
		time.Sleep(10 * time.Second)
		earlier := connect(c, "twin", 5, true, majority)
		time.Sleep(time.Second)
		later := connect(c, "twin", 5, true, alone)
		moved := connect(c, "moved", 5, true, alone)
		c.Heal()
		time.Sleep(10 * time.Second)
		for cl, stays := range map[*simulation.Client]bool{earlier: true, later: false, before: false, moved: true} {
			if (cl.Connected() != nil) != stays {
				c.T.Errorf("%s: connected: %v, want %v\n%s", cl.ID, !stays, stays, c.History.About(20, cl.ID))
			}
		}
	})
}
