package simulation_test

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

var zoneSeeds = flag.Int("zone-seeds", 1, "the number of seeds of the tests of zones")

func zoneOf(n *simulation.Node) string { return n.Settings["cluster.zone"] }

// addInZones starts one spare node for each letter, which is its zone, and joins it to the first node.
func addInZones(c *simulation.Cluster, zones string) {
	c.T.Helper()
	for _, zone := range zones {
		n := c.Nodes[slices.IndexFunc(c.Nodes, func(n *simulation.Node) bool { return n.Settings == nil })]
		n.Settings = map[string]string{"cluster.zone": string(zone)}
		startNode(c, n)
		if n == c.Nodes[0] {
			continue
		}
		if err := n.Join(c.Nodes[0]); err != nil {
			c.T.Fatal(err)
		}
	}
}

func listRunning(c *simulation.Cluster) []*simulation.Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *simulation.Node) bool { return !n.Running() })
}

// awaitSafeZones waits until no zone has more than two of five votes, and each copy is current in another zone.
func awaitSafeZones(c *simulation.Cluster) {
	c.T.Helper()
	c.Await("the cluster can lose any zone", func() error {
		leader, votes := c.Leader(), map[string]int{}
		if leader == nil {
			return fmt.Errorf("there is no leader")
		}
		metadata := leader.Parts().Meta
		voters := metadata.Status().Voters
		for _, id := range voters {
			m, _ := metadata.Member(id)
			if votes[m.Zone]++; votes[m.Zone] > 2 || len(voters) != 5 {
				return fmt.Errorf("zone %s has at least %d of %d votes", m.Zone, votes[m.Zone], len(voters))
			}
		}
		for _, n := range listRunning(c) {
			if holder, ok := metadata.Member(findCurrentHolder(n)); !ok || holder.Zone == zoneOf(n) {
				return fmt.Errorf("%s has no current copy in another zone", n.Name)
			}
		}
		return c.CheckSettled()
	})
}

// steadyJobs has a durable publisher and a durable worker on each running node. They move on when their node fails.
type steadyJobs struct {
	c                   *simulation.Cluster
	publishers, workers []*simulation.Client
	stopSending         func()

	mu   sync.Mutex
	sent []*simulation.Sending
}

// sendRound has each publisher send one job of QoS 2.
func (j *steadyJobs) sendRound() {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, p := range j.publishers {
		j.sent = append(j.sent, p.Publish("jobs", fmt.Sprint(len(j.sent)), 2, false))
	}
}

// startSteadyJobs sends a round at each interval.
func startSteadyJobs(c *simulation.Cluster, interval time.Duration) *steadyJobs {
	j := &steadyJobs{c: c}
	for _, n := range listRunning(c) {
		worker := connect(c, "worker-"+n.Name, 5, true, n)
		subscribe(c, worker, "$share/g/jobs", 2)
		j.publishers, j.workers = append(j.publishers, connect(c, "pub-"+n.Name, 5, true, n)), append(j.workers, worker)
	}
	var clients, sender sync.WaitGroup
	c.T.Cleanup(clients.Wait)
	for _, cl := range slices.Concat(j.publishers, j.workers) {
		clients.Go(func() { stayConnected(c.T.Context(), c, cl) })
	}
	ctx, cancel := context.WithCancel(c.T.Context())
	sender.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(interval) {
			j.sendRound()
		}
	})
	j.stopSending = func() {
		cancel()
		sender.Wait()
	}
	c.T.Cleanup(j.stopSending)
	return j
}

// powerOff lets nodes fail at the same moment. Their clients notice that a second later, as by their keep-alive.
func (j *steadyJobs) powerOff(nodes ...*simulation.Node) {
	var failing sync.WaitGroup
	for _, n := range nodes {
		failing.Go(n.PowerOff)
	}
	failing.Wait()
	time.Sleep(time.Second)
	for _, cl := range slices.Concat(j.publishers, j.workers) {
		if slices.Contains(nodes, cl.Connected()) {
			cl.Drop()
		}
	}
}

// expectEachOnce ends the load. Every job has to be acknowledged, and to arrive once.
func (j *steadyJobs) expectEachOnce() {
	j.c.T.Helper()
	j.stopSending()
	check := func() error {
		arrivals := map[string]int{}
		for _, w := range j.workers {
			for _, payload := range payloads(w) {
				arrivals[payload]++
			}
		}
		for _, s := range j.sent {
			select {
			case <-s.Done():
			default:
				return fmt.Errorf("job %s has no answer", s.Payload)
			}
			if !s.Kept || arrivals[s.Payload] != 1 {
				return fmt.Errorf("job %s has arrived %d times; acknowledged: %v", s.Payload, arrivals[s.Payload], s.Kept)
			}
		}
		return nil
	}
	j.c.Await("all jobs arrive once", check)
	time.Sleep(3 * time.Second)
	j.c.Await("no job arrives again", check)
}

// The nodes join zone by zone, so the first five have the votes at first. A voter that stays down for a while loses its vote.
func TestNineNodesSurviveTheLossOfAnyZone(t *testing.T) {
	t.Parallel()
	for i := range 3 * *zoneSeeds {
		lost := string("abc"[i%3])
		t.Run(fmt.Sprintf("zone=%s,seed=%d", lost, i), func(t *testing.T) {
			bubble(t, simulation.Options{Seed: uint64(i), Spare: 9, Apart: true}, func(c *simulation.Cluster) {
				addInZones(c, "aaabbbccc")
				awaitSafeZones(c)
				jobs := startSteadyJobs(c, time.Second)
				for _, n := range []*simulation.Node{c.Nodes[6], c.Leader()} {
					n.Stop()
					time.Sleep(6 * time.Second)
					startNode(c, n)
					awaitSafeZones(c)
				}
				jobs.powerOff(slices.DeleteFunc(listRunning(c), func(n *simulation.Node) bool { return zoneOf(n) != lost })...)
				time.Sleep(serviceTime)
				publish(c, connect(c, "probe", 5, true, listRunning(c)[0]), "probe", "served", 2, true)
				jobs.expectEachOnce()
			})
		})
	}
}

func TestVoteReturnsToAZoneWithOneNode(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Spare: 7, Apart: true}, func(c *simulation.Cluster) {
		addInZones(c, "aaabbbc")
		awaitSafeZones(c)
		only := c.Nodes[6]
		id := only.Parts().Node
		only.Kill()
		c.Await("another node votes instead", func() error {
			if leader := c.Leader(); leader == nil || slices.Contains(leader.Parts().Meta.Status().Voters, id) {
				return fmt.Errorf("%s still votes", only.Name)
			}
			return nil
		})
		startNode(c, only)
		awaitSafeZones(c)
	})
}
