package simulation_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// runUntilEnd starts a node, and returns the error with which it ends within 20 s, or nil.
func runUntilEnd(n *simulation.Node) error {
	if err := n.Start(); err != nil {
		return err
	}
	time.Sleep(20 * time.Second)
	_, err := n.Ended()
	return err
}

// runWithReopens is runUntilEnd with the restarts that the broker program makes by itself.
func runWithReopens(n *simulation.Node) (reopens int, err error) {
	for err = runUntilEnd(n); errors.Is(err, broker.ErrReopen) && reopens < 3; reopens++ {
		err = runUntilEnd(n)
	}
	return reopens, err
}

// backUp copies the disk of a node while it is stopped, as the manual says.
func backUp(c *simulation.Cluster, n *simulation.Node) simulation.Backup {
	c.T.Helper()
	n.Stop()
	b := n.Backup()
	if err := n.Start(); err != nil {
		c.T.Fatal(err)
	}
	c.AwaitSettled()
	return b
}

// A copy of a running member is refused, and the member keeps its messages. The copy finds the member at its former
// address; if it cannot reach that, the other members refuse it.
func TestCloneIsRefused(t *testing.T) {
	t.Parallel()
	for _, reachesOriginal := range []bool{true, false} {
		t.Run(fmt.Sprint("reaches the original: ", reachesOriginal), func(t *testing.T) {
			bubble(t, simulation.Options{Seed: 53, Nodes: 3, Spare: 1}, func(c *simulation.Cluster) {
				original, clone := c.Nodes[2], c.Nodes[3]
				sub := connect(c, "sub", 5, true, original)
				subscribe(c, sub, "t", 1)
				clone.Restore(original.Backup())
				if !reachesOriginal {
					c.Split([]*simulation.Node{original}, []*simulation.Node{clone})
				}
				ended := make(chan error, 1)
				go func() { ended <- runUntilEnd(clone) }()
				pub := connect(c, "pub", 5, false, c.Nodes[0])
				var want []string
				for i := range 20 {
					want = append(want, fmt.Sprint(i))
					publish(c, pub, "t", want[i], 1, false)
					time.Sleep(500 * time.Millisecond)
				}
				if err := <-ended; !errors.Is(err, peer.ErrDuplicate) {
					c.T.Errorf("the copy ended with %v\n%s", err, c.History.About(100))
				}
				expect(c, sub, want...)
			})
		})
	}
}

// A node that starts from an old copy would repeat the ids of its messages, and queues would drop the new messages
// as duplicates. With a second copy of its store it might lose nothing; see TestOutdatedStoreIsReplacedByItsCopy.
func TestOldCopyOfOneNodeRecovers(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 54, Nodes: 3, Settings: oneCopy}, func(c *simulation.Cluster) {
		restored := c.Nodes[2]
		sub := connect(c, "sub", 5, true, c.Nodes[0])
		subscribe(c, sub, "t", 2)
		old := backUp(c, restored)
		connect(c, "parked", 5, true, restored).Disconnect()
		publish(c, connect(c, "before", 5, false, restored), "t", "before", 2, false)
		expect(c, sub, "before")
		restored.Stop()
		restored.Restore(old)
		if reopens, err := runWithReopens(restored); reopens == 0 || err != nil {
			c.T.Fatalf("the node ended with %v after %d restarts", err, reopens)
		}
		publish(c, connect(c, "after", 5, false, restored), "t", "after", 2, false)
		expect(c, sub, "before", "after")
		if disks := restored.Parts().Losses.Disks(loss.MaxSince); len(disks) != 1 || disks[0].Sessions != 1 {
			c.T.Errorf("lost disks: %+v, want one with one session", disks)
		}
	})
}

// All nodes are restored from copies of different ages. If the newest copy starts first, all serve. If the two older
// ones elect a leader without it, no two running nodes may have different states.
func TestAllNodesAreRestored(t *testing.T) {
	t.Parallel()
	for _, order := range [][]int{{2, 1, 0}, {0, 1, 2}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			bubble(t, simulation.Options{Seed: 55, Nodes: 3}, func(c *simulation.Cluster) {
				var backups []simulation.Backup
				for _, n := range c.Nodes {
					backups = append(backups, backUp(c, n))
					for i := range 5 {
						connect(c, fmt.Sprint(n.Name, "-", i), 5, true, n).Disconnect()
					}
				}
				for i, n := range c.Nodes {
					n.Stop()
					n.Restore(backups[i])
				}
				for range 3 { // a service manager starts a node again that has ended
					for _, i := range order {
						if n := c.Nodes[i]; !n.Running() {
							_, err := runWithReopens(n)
							if err != nil && (order[0] == 2 || !errors.Is(err, meta.ErrOtherHistory)) {
								c.T.Fatalf("%s ended with %v", n.Name, err)
							}
						}
					}
				}
				c.AwaitSettled()
				sessions := map[int]bool{}
				for _, n := range c.Nodes {
					if n.Running() {
						connect(c, "new-"+n.Name, 5, true, n)
					}
				}
				time.Sleep(time.Second)
				for _, n := range c.Nodes {
					if p, ok := n.Inspect(); ok {
						count := 0
						for range p.Meta.Sessions {
							count++
						}
						sessions[count] = true
					}
				}
				if len(sessions) != 1 {
					c.T.Errorf("the nodes disagree on the number of sessions: %v\n%s", sessions, c.History.About(100))
				}
			})
		})
	}
}
