package simulation_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func TestLeaveKeepsMajorityAndLastCopy(t *testing.T) {
	t.Parallel()
	for nodes, refusal := range map[int]string{3: "not a majority", 4: "only available copy"} {
		t.Run(refusal, func(t *testing.T) {
			bubble(t, simulation.Options{Seed: 61, Nodes: nodes, Settings: servingAlone, LeaveTimeout: time.Minute}, func(c *simulation.Cluster) {
				holder, other := holderOf(c, c.Nodes[0])
				f := newFailover(c, other)
				f.home.Kill()
				time.Sleep(10 * time.Second)
				if err := other.Leave(holder.FullName()); err == nil || !strings.Contains(err.Error(), refusal) || holder.Parts().Members.Status.IsCordoned() {
					c.T.Fatalf("the leave of the holder: %v", err)
				}
				for _, n := range []*simulation.Node{f.home, holder} { // as the refusal advises
					if err := other.Leave(n.FullName()); err != nil {
						c.T.Fatal(err)
					}
				}
				f.reconnect(other)
			})
		})
	}
}

// beginChangeOfHolder lets a node in another zone join a pair, and returns while the first node is sending it a copy.
func beginChangeOfHolder(c *simulation.Cluster) *failover {
	f, third := newFailover(c, c.Nodes[1]), c.Nodes[2]
	ballast := connect(c, "ballast", 5, true, f.home)
	subscribe(c, ballast, "ballast", 1)
	ballast.Disconnect()
	var payload []byte
	for range 1 << 20 {
		payload = append(payload, byte('0'+c.Number(64)))
	}
	publish(c, f.pub, "ballast", string(payload), 1, false)
	third.Settings = map[string]string{"cluster.zone": "west"}
	if err := third.Start(); err != nil {
		c.T.Fatal(err)
	}
	if err := third.Join(c.Nodes[1]); err != nil {
		c.T.Fatal(err)
	}
	c.Await("the transfer begins", func() error {
		if r, _ := third.Parts().Meta.Replica(f.home.Parts().Node); r.Holder != third.Parts().Node || !r.Behind {
			return fmt.Errorf("the record is %+v", r)
		}
		return nil
	})
	return f
}

func TestFormerHolderCountsDuringChange(t *testing.T) {
	t.Parallel()
	o := simulation.Options{Seed: 62, Nodes: 2, Spare: 1, Settings: map[string]string{"cluster.zone": "east", "message_store.copy_rate": "100KB"}}
	o.Settings["allow_publish_during_netsplit"] = "on" // otherwise the copy stays current during the change
	t.Run("the node loses its store", func(t *testing.T) {
		bubble(t, o, func(c *simulation.Cluster) {
			f := beginChangeOfHolder(c)
			f.deleteStore()
			if _, err := runWithReopens(f.home); err != nil {
				c.T.Fatal(err)
			}
			f.reconnect(f.home)
		})
	})
	t.Run("the node is removed", func(t *testing.T) {
		bubble(t, o, func(c *simulation.Cluster) {
			f := beginChangeOfHolder(c)
			f.home.Kill()
			time.Sleep(10 * time.Second)
			if err := c.Nodes[2].Leave(f.home.FullName()); err != nil {
				c.T.Fatal(err)
			}
			f.reconnect(c.Nodes[2])
		})
	})
}

func TestLossCountsSurviveRestart(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 63, Nodes: 1}, func(c *simulation.Cluster) {
		n := c.Nodes[0]
		for i, end := range []func(){n.Stop, func() { time.Sleep(7 * time.Second); n.Kill() }} {
			n.Parts().Losses.Add(loss.Loss{Reason: loss.Purged, Client: subID})
			end()
			startNode(c, n)
			if got := n.Parts().Losses.Client(subID, time.Hour).Total.Sum(); got != uint64(i+1) {
				c.T.Errorf("%d losses after restart %d", got, i+1)
			}
		}
	})
}

// A node without a majority records a registration only on its own disk. If that is lost, only the copy shows that it had the session.
func TestCopyRevealsAStayThatTheMetadataLacks(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Nodes: 5, Settings: servingAlone, LeaveTimeout: time.Minute}, func(c *simulation.Cluster) {
		lost := c.Nodes[1]
		holder, _ := holderOf(c, lost)
		majority := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *simulation.Node) bool { return n == lost || n == holder })
		sub := connect(c, "sub", 5, true, majority[0])
		subscribe(c, sub, "t", 2)
		sub.Disconnect()
		c.Split(majority, []*simulation.Node{lost, holder})
		time.Sleep(10 * time.Second)
		mustResume(c, sub, lost)
		sub.Disconnect()
		publish(c, connect(c, "pub", 5, false, lost), "t", "on two disks", 2, false)
		lost.PowerOff()
		c.Heal()
		time.Sleep(10 * time.Second)
		if err := majority[0].Remove(lost.FullName()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		mustResume(c, sub, majority[0])
		expect(c, sub, "on two disks")
	})
}
