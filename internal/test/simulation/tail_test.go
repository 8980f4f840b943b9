package simulation_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// tailRun writes to the store of a node whose copy is about to be used.
type tailRun struct {
	*failover
	holder *simulation.Node
}

func newTailRun(c *simulation.Cluster) tailRun {
	holder, _ := holderOf(c, c.Nodes[0])
	r := tailRun{newFailover(c, holder), holder}
	time.Sleep(2 * time.Second)
	return r
}

// write commits a batch that sets a key, and returns its future result.
func (r tailRun) write(key string) <-chan error {
	s, result := r.home.Parts().Store, make(chan error, 1)
	b := s.NewBatch()
	b.PutMeta(key, []byte{0})
	s.Commit(b, func(err error) { result <- err })
	time.Sleep(50 * time.Millisecond)
	return result
}

func (r tailRun) expectKey(key string, want bool) {
	r.c.T.Helper()
	if v, err := r.home.Parts().Store.Meta(key); (v != nil) != want || err != nil {
		r.c.T.Fatalf("the store has %q: %v, %v\n%s", key, !want, err, r.c.History.About(60))
	}
}

// pause cuts the node off in a way that it knows to be its own fault, as it does after a stall.
func (r tailRun) pause(on bool) { r.home.Parts().Port.SetIsolated(on) }

// takeOverFromSilence moves the subscriber to the holder. In a pair, its messages need an operator.
func (r tailRun) takeOverFromSilence() {
	if len(r.c.Nodes) == 2 {
		time.Sleep(10 * time.Second)
		releaseHeld(r.c, r.holder)
	}
	r.reconnect(r.holder)
}

// reopenAfterFence waits until a node has learned that its copy was used, and starts it again as the broker program does.
func reopenAfterFence(c *simulation.Cluster, n *simulation.Node) {
	c.T.Helper()
	time.Sleep(15 * time.Second)
	if _, err := n.Ended(); !errors.Is(err, broker.ErrCopyUsed) {
		c.T.Fatalf("the node has ended with %v\n%s", err, c.History.About(60))
	}
	startNode(c, n)
}

func (r tailRun) killWithOwnTail(isFlushed bool) {
	r.pause(true)
	r.write("tail")
	r.expectKey("tail", true)
	if isFlushed {
		if err := r.home.Parts().Store.Database().FlushAndWait(r.c.T.Context()); err != nil {
			r.c.T.Fatal(err)
		}
	}
	r.home.Kill()
	r.reconnect(r.holder)
	startNode(r.c, r.home)
	r.expectKey("tail", false)
}

func (r tailRun) killWithCopiedTail() {
	before := r.home.Backup()
	r.write("tail")
	r.home.Kill()
	r.home.Restore(before)
	r.reconnect(r.holder)
	startNode(r.c, r.home)
	r.expectKey("tail", true)
}

// The node was ready to go on alone, but has answered no batch.
func TestStoreThatPrecedesItsCopyTakesTheTail(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		r := newTailRun(c)
		if err := r.home.RemoveData("messages/replicas/in-step"); err != nil {
			c.T.Fatal(err)
		}
		r.killWithCopiedTail()
	})
}

func (r tailRun) pauseWithOwnTail() {
	r.pause(true)
	tail, waiting := r.write("tail"), r.write("waiting")
	r.takeOverFromSilence()
	r.pause(false)
	reopenAfterFence(r.c, r.home)
	if <-tail == nil || <-waiting == nil {
		r.c.T.Error("a dropped batch has succeeded")
	}
	r.expectKey("tail", false)
	r.expectKey("waiting", false)
}

func (r tailRun) pauseWithCopiedTail() {
	release := r.home.HangDisk("messages")
	defer release()
	r.write("tail")
	waiting := r.write("waiting")
	time.Sleep(15 * time.Second)
	r.reconnect(r.holder)
	release()
	reopenAfterFence(r.c, r.home)
	if <-waiting == nil {
		r.c.T.Error("a dropped batch has succeeded")
	}
	r.expectKey("tail", true)
	r.expectKey("waiting", false)
}

func TestStoreContinuesFromItsFencedCopy(t *testing.T) {
	t.Parallel()
	const large = "kill, flushed tail in the store"
	for name, fault := range map[string]func(tailRun){
		"kill, tail in the store":  func(r tailRun) { r.killWithOwnTail(false) },
		large:                      func(r tailRun) { r.killWithOwnTail(true) },
		"kill, tail in the copy":   tailRun.killWithCopiedTail,
		"pause, tail in the store": tailRun.pauseWithOwnTail,
		"pause, tail in the copy":  tailRun.pauseWithCopiedTail,
	} {
		for _, o := range []simulation.Options{pairWith(), {Seed: 1, Nodes: 3}} {
			t.Run(fmt.Sprintf("%s/nodes=%d", name, o.Nodes), func(t *testing.T) {
				bubble(t, o, func(c *simulation.Cluster) { newTailRun(c).check(fault, name == large) })
			})
		}
	}
}

func (r tailRun) check(fault func(tailRun), needsWholeCopy bool) {
	c, publisher := r.c, subID
	publisher.ClientID = "open exchange"
	connect(c, publisher.ClientID, 5, true, r.home).Disconnect()
	time.Sleep(time.Second)
	b := r.home.Parts().Store.NewBatch()
	b.PutInbound(publisher, 7, msgstore.Inbound{Routed: true})
	r.home.Parts().Store.Commit(b, nil)
	time.Sleep(2 * time.Second)

	fault(r)
	c.AwaitSettled()
	awaitCopies(c)
	p := r.home.Parts()
	if ids, err := p.Store.Inbound(publisher); len(ids) != 1 || len(p.Losses.Disks(loss.MaxSince)) > 0 {
		c.T.Errorf("inbound records: %v, %v; lost disks: %v", ids, err, p.Losses.Disks(loss.MaxSince))
	}
	if history := c.History.About(1000); strings.Contains(history, "fetching the whole second copy") != needsWholeCopy {
		c.T.Errorf("the whole copy should be fetched: %v\n%s", needsWholeCopy, history)
	}
	for _, s := range p.Metrics.Samples() {
		if s.Name == "message_store_copy_snapshots" && s.Value != 0 {
			c.T.Error("the node has sent a snapshot of a store that equals its copy")
		}
	}
	r.publish(1)
	r.reconnect(r.home)
}

func TestStoreThatWasAloneDropsNothing(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		r := newTailRun(c)
		c.Split(c.Nodes[:1], c.Nodes[1:])
		if err := <-r.write("alone"); err != nil {
			c.T.Fatal(err)
		}
		r.home.PowerOff()
		r.takeOverFromSilence()
		c.Heal()
		startNode(c, r.home)
		c.AwaitSettled()
		awaitCopies(c)
		r.expectKey("alone", true)
	})
}

// The node regains a majority without its holder, so only the metadata can tell it of the fence.
func TestFenceExcludesBehind(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		r := newTailRun(c)
		record, _ := r.home.Parts().Meta.Replica(r.home.Parts().Node)
		c.Split(c.Nodes[:1], c.Nodes[1:])
		tail := r.write("tail")
		r.reconnect(r.holder)
		r.holder.Kill()
		c.Heal()
		if <-tail == nil {
			c.T.Fatal("the tail was answered")
		}
		reopenAfterFence(c, r.home)
		startNode(c, r.holder)
		c.AwaitSettled()
		awaitCopies(c)
		r.expectKey("tail", false)
		if record.Fenced = 1; r.holder.Parts().Meta.FenceReplica(c.T.Context(), record) == nil {
			c.T.Error("a log that the node has left was fenced")
		}
	})
}

func TestCopyThatHasLostGroupsIsMadeAgain(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		r := newTailRun(c)
		image := r.holder.Backup()
		if err := <-r.write("confirmed"); err != nil {
			c.T.Fatal(err)
		}
		r.holder.Kill()
		r.holder.Restore(image)
		startNode(c, r.holder)
		c.AwaitSettled()
		awaitCopies(c)
		r.deleteStore()
		if _, err := runWithReopens(r.home); err != nil {
			c.T.Fatal(err)
		}
		r.expectKey("confirmed", true)
	})
}

// The holder acknowledges a repeated PUBLISH from the last commit of the copy. The node lacks that commit, and is told to go on alone.
func TestSplitBrainKeepsTheMessagesThatOnlyTheCopyHas(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		home, holder := c.Nodes[0], c.Nodes[1]
		subscriber, worker := connect(c, "subscriber", 5, true, home), connect(c, "worker", 5, true, home)
		subscribe(c, subscriber, "jobs", 2)
		subscribe(c, worker, "$share/g/jobs", 2)
		subscriber.Disconnect()
		worker.Disconnect()
		publisher := connect(c, "publisher", 5, true, home)
		awaitCopies(c)
		publish(c, publisher, "jobs", "on both disks", 2, false)
		time.Sleep(2 * time.Second)

		before := home.Backup()
		release := home.HangDisk("messages")
		last := publisher.Publish("jobs", "in the copy", 2, false)
		time.Sleep(50 * time.Millisecond)
		time.AfterFunc(time.Millisecond, release)
		home.Kill()
		home.Restore(before)
		if _, err := publisher.Connect(holder); err != nil {
			c.T.Fatal(err)
		}
		if <-last.Done(); !last.Kept {
			c.T.Fatalf("the holder has refused the PUBLISH with 0x%02X", byte(last.Refused))
		}

		c.Split(c.Nodes[:1], c.Nodes[1:])
		startNode(c, home)
		time.Sleep(10 * time.Second)
		releaseHeld(c, home)
		connect(c, "other", 5, true, home).Disconnect()
		c.Heal()
		c.AwaitSettled()
		awaitCopies(c)
		for _, cl := range []*simulation.Client{subscriber, worker} {
			if _, err := cl.Connect(home); err != nil {
				c.T.Fatal(err)
			}
			time.Sleep(5 * time.Second)
			expect(c, cl, "on both disks", "in the copy")
		}
	})
}

// A clean session has the message from the outbox in the copy. Its node restarts before the original outbox offers the message.
func TestLaterCleanSessionMissesAMessageOfASplitBrain(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		home, holder := c.Nodes[0], c.Nodes[1]
		subscriber, publisher, mover := connect(c, "clean", 5, false, holder), connect(c, "publisher", 5, true, home), connect(c, "mover", 5, true, home)
		subscribe(c, subscriber, "news", 2)
		mover.Disconnect()
		awaitCopies(c)
		time.Sleep(2 * time.Second)
		c.Net.Partition(holder.Name, home.Name) // the copy gets the batch, but the node gets no answer
		publish(c, publisher, "news", "once", 2, false)
		c.Split(c.Nodes[:1], c.Nodes[1:])
		time.Sleep(5 * time.Second)
		if _, err := mover.Connect(holder); err != nil {
			c.T.Fatal(err)
		}
		expect(c, subscriber, "once")

		powerCycle(c, holder)
		if _, err := subscriber.Connect(holder); err != nil {
			c.T.Fatal(err)
		}
		subscribe(c, subscriber, "news", 2)
		c.Heal()
		c.AwaitSettled()
		time.Sleep(5 * time.Second)
		expect(c, subscriber, "once")
	})
}

// Both sides of a cut deliver the same messages. The side on which they are complete can only be read long after the cut has ended.
func TestSplitBrainIsRememberedUntilTheLastSourceIsMerged(t *testing.T) {
	t.Parallel()
	for first := range 2 { // the order in which the journals are merged depends on the leader
		bubble(t, pairWith(), func(c *simulation.Cluster) {
			home, other := c.Nodes[first], c.Nodes[1-first]
			sub := splitSession(c, home, other)
			other.FailStore(100, 100)
			c.Heal()
			time.Sleep(20 * time.Second)
			other.FailStore(0, 0)
			time.Sleep(storeRecovery)
			expectReleases(c, sub, home)
		})
	}
}

// Only the metadata knew of the split brain.
func TestSplitBrainIsNoticedAfterAWipe(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		home, other := c.Nodes[0], c.Nodes[1]
		sub := splitSession(c, home, other)
		for _, n := range c.Nodes {
			n.Stop()
			if err := n.WipeMetadata(); err != nil {
				c.T.Fatal(err)
			}
		}
		c.Heal()
		mustStart(c, home)
		mustStart(c, other)
		mustJoin(c, other, home)
		c.AwaitSettled()
		expectReleases(c, sub, home)
	})
}

// splitSession returns a client that has completed its messages on other, and then begun them again on home. The two stay apart,
// and an operator has wrongly released the work on both.
func splitSession(c *simulation.Cluster, home, other *simulation.Node) *simulation.Client {
	awaitCopies(c)
	sub := leaveSession(c, "sub", home)
	sent := publishSeries(c, other, 5, 0)
	c.Split(c.Nodes[:1], c.Nodes[1:])
	time.Sleep(10 * time.Second)
	releaseHeld(c, other)
	releaseHeld(c, home)
	mustResume(c, sub, other)
	expectOnly(c, sub, sent...)
	sub.Disconnect()
	sub.AckOnly = -1
	mustResume(c, sub, home)
	time.Sleep(time.Second)
	sub.Disconnect()
	if sub.AckOnly = 0; sub.CountUnreleased() == 0 {
		c.T.Fatal("the second side has begun no exchange")
	}
	return sub
}

func expectReleases(c *simulation.Cluster, sub *simulation.Client, on *simulation.Node) {
	mustResume(c, sub, on)
	time.Sleep(5 * time.Second)
	if open := sub.Unreleased(); len(open) > 0 {
		c.T.Errorf("the client has no PUBREL for %v", open)
	}
}

// The holder delivers a job from the copy, before its dispatcher has offered it. The dispatcher never hears of that.
func TestStoredJobOfQoS0IsNotTakenBackFromADeadNode(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		dispatcher, holder := c.Nodes[0], c.Nodes[1]
		first, second := connect(c, "first", 5, true, holder), connect(c, "second", 5, true, dispatcher)
		subscribe(c, first, "$share/g/jobs", 2)
		subscribe(c, second, "$share/g/jobs", 2)
		second.Disconnect()
		publisher, mover := connect(c, "publisher", 5, false, dispatcher), leaveSession(c, "mover", dispatcher)
		awaitCopies(c)
		declareJobs(c)
		publish(c, publisher, "jobs", "before", 2, false)
		time.Sleep(time.Second)
		c.Net.Partition(holder.Name, dispatcher.Name)
		publisher.Publish("jobs", "job", 0, false)
		time.Sleep(7 * time.Second)
		mustResume(c, mover, holder) // opens the copy
		expectOnly(c, first, "before")
		releaseHeld(c, holder)
		expect(c, first, "before", "job")
		holder.Kill()
		c.Heal()
		mustResume(c, second, dispatcher)
		if time.Sleep(time.Minute); len(second.Got()) > 0 {
			c.T.Errorf("another member has got %v", second.Got())
		}
	})
}

// The cluster has continued from the copy, so a last write that only one side has would repeat its jobs after the next join.
func TestGivenUpNodeContinuesFromItsCopy(t *testing.T) {
	t.Parallel()
	for name, absence := range map[string]time.Duration{"copy in use": 0, "copy deleted": time.Minute} {
		for _, isInCopy := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/tail in the copy=%v", name, isInCopy), func(t *testing.T) {
				bubble(t, pairWith(), func(c *simulation.Cluster) { newTailRun(c).checkGivenUp(isInCopy, absence) })
			})
		}
	}
}

func (r tailRun) checkGivenUp(isInCopy bool, absence time.Duration) {
	c, before := r.c, r.home.Backup()
	r.pause(!isInCopy)
	r.write("tail")
	if r.home.Kill(); isInCopy {
		r.home.Restore(before)
	}
	c.Await("the recovery", func() error { return r.holder.GiveUp(r.home.FullName()) })
	if time.Sleep(absence); absence > 0 {
		powerCycle(c, r.holder)
	}
	startNode(c, r.home)
	c.Await("the join", func() error { return r.home.Join(r.holder) })
	r.expectKey("tail", isInCopy)
	awaitCopies(c)
	r.reconnect(r.home)
	time.Sleep(10 * time.Second)
	for _, file := range r.holder.ListFiles() {
		if strings.HasSuffix(file, ".last") {
			c.T.Errorf("the holder still has %s", file)
		}
	}
}
