package simulation_test

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// putBackOldStore kills the node of the session, and gives it a disk that lacks the last message.
func (f *failover) putBackOldStore() {
	time.Sleep(2 * time.Second)
	image := f.home.Backup()
	f.publish(1)
	time.Sleep(2 * time.Second)
	f.home.Kill()
	f.home.Restore(image)
}

func (f *failover) deleteStore() {
	time.Sleep(2 * time.Second)
	f.home.Kill()
	if err := f.home.RemoveData("messages"); err != nil {
		f.c.T.Fatal(err)
	}
}

func TestOutdatedStoreIsReplacedByItsCopy(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(*failover){"old": (*failover).putBackOldStore, "empty": (*failover).deleteStore} {
		for size, o := range map[string]simulation.Options{"three nodes": {Nodes: 3}, "two nodes": {Nodes: 2, Settings: servingAlone}} {
			t.Run(name+"/"+size, func(t *testing.T) {
				o.Seed = 11
				bubble(t, o, func(c *simulation.Cluster) {
					f := newFailover(c, c.Nodes[1])
					damage(f)
					f.publish(1) // waits in a spool
					// Without a leader, the holder could not tell that its copy is current.
					time.Sleep(5 * time.Second)
					if reopens, err := runWithReopens(f.home); reopens != 1 || err != nil {
						c.T.Fatalf("the node ended with %v after %d restarts", err, reopens)
					}
					f.publish(1)
					f.reconnect(f.home)
					awaitCopies(c)
					// Either of two nodes may have acknowledged messages alone.
					if disks := f.home.Parts().Losses.Disks(loss.MaxSince); (len(disks) > 0) != (o.Nodes == 2) {
						c.T.Errorf("lost disks: %+v", disks)
					}
				})
			})
		}
	}
}

func TestStoreIsReplacedAfterItsSessionHasMoved(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 13, Nodes: 3}, func(c *simulation.Cluster) {
		f := newFailover(c, c.Nodes[1])
		f.deleteStore()
		f.reconnect(c.Nodes[2])
		if _, err := runWithReopens(f.home); err != nil {
			c.T.Fatal(err)
		}
		f.publish(1)
		f.reconnect(f.home)
	})
}

// The node accepts a message with its old store while the holder is down, so neither disk has all messages. The test follows
// the procedure that the error describes.
func TestDivergedStoreIsNotReplaced(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 14, Nodes: 3}, func(c *simulation.Cluster) {
		holder, third := holderOf(c, c.Nodes[0])
		f := newFailover(c, third)
		f.putBackOldStore()
		holder.Kill()
		startNode(c, f.home)
		time.Sleep(10 * time.Second)
		f.publish(1)
		time.Sleep(2 * time.Second)
		f.home.Stop()
		startNode(c, holder)
		for range 2 { // as a service manager does
			if err := runUntilEnd(f.home); err == nil || !strings.Contains(err.Error(), "has messages that the copy may lack") {
				c.T.Fatalf("the node has not refused its store: %v", err)
			}
		}
		c.Await("the node is removed", func() error { return third.Leave(f.home.FullName()) })
		if err := f.home.WipeMetadata(); err != nil {
			c.T.Fatal(err)
		}
		startNode(c, f.home)
		c.Await("the node joins", func() error { return f.home.Join(third) })
		c.Await("the subscriber connects", func() error {
			_, err := f.sub.Connect(third)
			return err
		})
		time.Sleep(10 * time.Second)
		got := map[string]bool{}
		for _, r := range f.sub.Got() {
			got[r.Payload] = true
		}
		if len(got) != len(f.sent) {
			c.T.Errorf("the subscriber has %v, want %v\n%s", got, f.sent, c.History.About(80))
		}
	})
}

// The old data is from a time without a second copy. The node accepts a message while it is cut off, and is killed after it
// has learned of the copy, but before it could ask the holder.
func TestDivergedStoreIsRememberedAfterAKill(t *testing.T) {
	t.Parallel()
	settings := maps.Clone(servingAlone)
	maps.Copy(settings, oneCopy)
	bubble(t, simulation.Options{Seed: 15, Nodes: 3, Settings: settings}, func(c *simulation.Cluster) {
		home := c.Nodes[0]
		sub := connect(c, "sub", 5, true, home)
		subscribe(c, sub, "t", 1)
		sub.Disconnect()
		setCopies(c, "2") // gives the store its identity
		publish(c, connect(c, "first", 5, false, home), "t", "in both", 1, false)
		awaitCopies(c)
		setCopies(c, "1")
		time.Sleep(2 * time.Second)
		image := backUp(c, home)
		setCopies(c, "2")
		holder, _ := holderOf(c, home)
		publish(c, connect(c, "early", 5, false, home), "t", "only in the copy", 1, false)
		time.Sleep(2 * time.Second)
		home.Kill()
		home.Restore(image)
		c.Split(c.Nodes[:1], c.Nodes[1:])
		startNode(c, home)
		time.Sleep(10 * time.Second)
		publish(c, connect(c, "late", 5, false, home), "t", "only in the old store", 1, false)
		holder.Kill()
		c.Heal()
		time.Sleep(20 * time.Second)
		home.Kill()
		startNode(c, holder)
		if err := runUntilEnd(home); err == nil || !strings.Contains(err.Error(), "has messages that the copy may lack") {
			c.T.Fatalf("the node has not refused its store: %v\n%s", err, c.History.About(80))
		}
	})
}
