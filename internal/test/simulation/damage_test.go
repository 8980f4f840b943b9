package simulation_test

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/test/faultfs"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

var damages = flag.Int("damages", 12, "ways in which TestDamagedFile damages a data directory; the full test has 200")

const (
	ownStore    = `^messages/`
	storedCopy  = `^messages/replicas/\w+/`
	metadataLog = `^meta/raft/entries/`
	segment     = `journal-\d+-\w+\.log`
)

// fileKinds match the files of a data directory. The first ones are those of the sample. Their number is odd, so that
// consecutive seeds combine each with every damage.
var fileKinds = []string{
	ownStore + `\d+\.sst`, ownStore + segment, ownStore + `MANIFEST`, metadataLog + `\d+\.sst`, metadataLog + `\d+\.log`,
	`^meta/raft/snapshots/`, storedCopy + segment, ownStore + `marker\.[mf]`, storedCopy + `\d+\.sst`, metadataLog + `MANIFEST`,
	`^meta/overlay`, `^meta/node\.id`, `^meta/incarnation`, storedCopy + `MANIFEST`, storedCopy + `marker`, metadataLog + `marker`,
	`OPTIONS`, `inventory|marker\.synced|journal-synced`, `^[^/]*$|LOCK|raft/log$|replicas/[^/]*$`, ownStore + `\d+\.sst`, ownStore + segment,
}

// damageRun is a node with queues in tables and in its journal: one of a shared group, and one of a plain subscription.
type damageRun struct {
	c    *simulation.Cluster
	rng  *rand.Rand
	home *simulation.Node
	subs map[string]*simulation.Client // by topic
	sent map[string][]string
}

func damageOptions(seed, nodes int) simulation.Options {
	settings := maps.Clone(servingAlone)
	settings["disk.scrub_interval"] = "4s"
	return simulation.Options{Seed: uint64(seed), Nodes: nodes, Settings: settings}
}

func newDamageRun(c *simulation.Cluster, seed int) *damageRun {
	r := &damageRun{c: c, rng: rand.New(rand.NewPCG(uint64(seed), 0)), subs: map[string]*simulation.Client{}, sent: map[string][]string{}}
	r.home = c.Nodes[r.rng.IntN(len(c.Nodes))]
	r.addSession("jobs", "$share/g/jobs", r.home)
	r.addSession("far", "far", r.other())
	publish(c, connect(c, "large", 5, false, r.home), "large", strings.Repeat("x", 140<<10), 1, true) // causes a metadata snapshot
	r.publishSome(r.home)
	time.Sleep(2 * time.Second)
	r.home.Stop()
	r.mustSupervise(0)
	r.addSession("plain", "plain", r.home)
	r.publishSome(r.other())
	return r
}

// other returns another node than home if there is one.
func (r *damageRun) other() *simulation.Node {
	return r.c.Nodes[(slices.Index(r.c.Nodes, r.home)+1)%len(r.c.Nodes)]
}

func (r *damageRun) addSession(topic, filter string, n *simulation.Node) {
	r.subs[topic] = connect(r.c, topic, 5, true, n)
	subscribe(r.c, r.subs[topic], filter, 2)
	r.subs[topic].Disconnect()
	time.Sleep(100 * time.Millisecond)
}

func (r *damageRun) publishSome(n *simulation.Node) {
	pub := connect(r.c, "pub", 5, false, n)
	for _, topic := range slices.Sorted(maps.Keys(r.subs)) {
		for range 10 {
			payload := fmt.Sprint(topic, len(r.sent[topic]), "-")
			for range r.rng.IntN(100) {
				payload += fmt.Sprintf("%x", r.rng.Uint64())
			}
			r.sent[topic] = append(r.sent[topic], payload)
			publish(r.c, pub, topic, payload, 2, false)
		}
	}
	pub.Disconnect()
}

// damage returns the path of the file. Of logs and manifests it takes the newest, because the others are no longer read.
func (r *damageRun) damage(kind string, d faultfs.Damage) string {
	if len(r.c.Nodes) == 1 {
		kind = strings.Replace(kind, storedCopy, ownStore, 1)
	}
	pattern := regexp.MustCompile(kind)
	paths := slices.DeleteFunc(r.home.ListFiles(), func(path string) bool { return !pattern.MatchString(path) })
	if len(paths) == 0 {
		r.c.T.Fatalf("no file matches %s: %v", kind, r.home.ListFiles())
	}
	path := paths[r.rng.IntN(len(paths))]
	if strings.HasSuffix(kind, "log") || strings.HasSuffix(kind, "MANIFEST") {
		path = paths[len(paths)-1]
	}
	if err := r.home.DamageFile(path, d, r.rng); err != nil {
		r.c.T.Fatal(err)
	}
	r.c.T.Logf("%s is %s", path, d)
	return path
}

// supervise restarts the node as the broker program does, until it has run for the time calm.
func (r *damageRun) supervise(calm time.Duration) (err error) {
	for range 6 {
		if err = nil; !r.home.Running() {
			err = r.home.Start()
		}
		for end := time.Now().Add(calm); err == nil && time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
			_, err = r.home.Ended()
		}
		if !errors.Is(err, broker.ErrReopen) {
			break
		}
	}
	if err == nil && len(r.c.Nodes) > 1 {
		r.c.AwaitSettled()
		awaitCopies(r.c)
	}
	return err
}

func (r *damageRun) mustSupervise(calm time.Duration) {
	if err := r.supervise(calm); err != nil {
		r.c.T.Fatalf("%v\n%s", err, r.c.History.About(40, r.home.Name))
	}
}

// collect connects the subscribers to a node, and returns how many messages they lack and how many they get twice.
func (r *damageRun) collect(n *simulation.Node) (missing, repeated int) {
	for _, sub := range r.subs {
		r.c.Await(sub.ID+" connects", func() error {
			_, err := sub.Connect(n)
			return err
		})
	}
	time.Sleep(3 * time.Second)
	for topic, sub := range r.subs {
		got := map[string]bool{}
		for _, m := range sub.Got() {
			if got[m.Payload] = true; !slices.Contains(r.sent[topic], m.Payload) {
				r.c.T.Fatalf("%s has received a payload that was never sent: %q", topic, m.Payload)
			}
		}
		r.c.T.Logf("%s has %d of %d messages; losses: %v", topic, len(got), len(r.sent[topic]), r.c.Losses())
		missing, repeated = missing+len(r.sent[topic])-len(got), repeated+len(sub.Got())-len(got)
	}
	return missing, repeated
}

func (r *damageRun) expectAll(n *simulation.Node) {
	if missing, repeated := r.collect(n); missing+repeated > 0 {
		r.c.T.Fatalf("%d messages are missing, and %d came twice\n%s", missing, repeated, r.c.History.About(60, "n1", "n2", "n3"))
	}
}

// scrubbed is long enough for a scrub, and for the stop that may follow it.
const scrubbed = 7 * time.Second

func TestDamagedFile(t *testing.T) {
	t.Parallel()
	for seed := range *damages {
		for _, nodes := range []int{2, 1} {
			t.Run(fmt.Sprintf("%d/nodes=%d", seed, nodes), func(t *testing.T) {
				bubble(t, damageOptions(seed, nodes), func(c *simulation.Cluster) { damageOneFile(c, seed) })
			})
		}
	}
}

func damageOneFile(c *simulation.Cluster, seed int) {
	r := newDamageRun(c, seed)
	[]func(){r.home.Stop, r.home.Kill}[r.rng.IntN(2)]()
	path := r.damage(fileKinds[seed%len(fileKinds)], faultfs.Damage(seed%faultfs.Damages))
	err := r.supervise(scrubbed)
	isIdentity := path == "meta/node.id" || path == "meta/incarnation"
	switch {
	case err != nil && isIdentity && strings.Contains(err.Error(), path) && strings.Contains(err.Error(), "is damaged"):
	case err != nil:
		c.T.Fatalf("%v\n%s", err, c.History.About(40, r.home.Name))
	case len(c.Nodes) == 1:
		missing, _ := r.collect(r.home)
		c.T.Logf("%d messages are lost", missing)
		if missing > 0 && (len(r.home.Parts().Losses.Disks(loss.MaxSince)) == 0 || !strings.HasPrefix(path, "messages/")) {
			c.T.Fatalf("the loss is unnecessary or is not reported\n%s", c.History.About(40, r.home.Name))
		}
		r.subs, r.sent = map[string]*simulation.Client{}, map[string][]string{}
		r.addSession("new", "new", r.home)
		r.publishSome(r.home)
		r.expectAll(r.home)
	default: // the repaired node has to have all messages, in its store or in its copy of the other one
		r.publishSome(r.other())
		awaitCopies(c)
		r.other().Kill()
		r.expectAll(r.home)
	}
}

// Nobody restarts the node or reads the queue.
func TestScrubFindsDamage(t *testing.T) {
	t.Parallel()
	for i, dir := range []string{ownStore, storedCopy, metadataLog} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			bubble(t, damageOptions(i, 2), func(c *simulation.Cluster) {
				r := newDamageRun(c, i)
				r.damage(dir+`\d+\.sst`, faultfs.ZeroBlock)
				r.mustSupervise(scrubbed)
				if files := r.home.ListFiles(); !slices.ContainsFunc(files, regexp.MustCompile(`/damaged/.*\.sst`).MatchString) {
					c.T.Errorf("the damaged files were not kept: %v", files)
				}
				r.other().Kill()
				r.expectAll(r.home)
			})
		})
	}
}

// The copy has the damaged messages, and only the store has the later ones.
func TestRepairKeepsMessagesAcceptedAlone(t *testing.T) {
	t.Parallel()
	bubble(t, damageOptions(1, 2), func(c *simulation.Cluster) {
		r := newDamageRun(c, 1)
		r.other().Kill()
		time.Sleep(5 * time.Second)
		r.publishSome(r.home)
		r.home.Kill()
		r.damage(ownStore+`\d+\.sst`, faultfs.Delete)
		startNode(c, r.other())
		r.mustSupervise(scrubbed)
		r.expectAll(r.home)
	})
}

// The only other member that runs lacks a committed subscription, so its log must not be taken.
func TestDamagedMetadataWaitsForAllCommittedEntries(t *testing.T) {
	t.Parallel()
	bubble(t, damageOptions(2, 3), func(c *simulation.Cluster) {
		r := newDamageRun(c, 2)
		informed, behind := holderOf(c, r.home)
		behind.Stop()
		c.AwaitSettled()
		r.addSession("late", "late", r.home)
		informed.Kill()
		r.home.Kill()
		r.damage(metadataLog+`\d+\.log`, faultfs.Delete)
		startNode(c, behind)
		if err := r.home.Start(); !errors.Is(err, broker.ErrReopen) || !strings.Contains(err.Error(), "Start the other members") {
			c.T.Fatalf("the start has ended with %v", err)
		}
		startNode(c, informed)
		r.mustSupervise(scrubbed)
		r.publishSome(behind)
		r.expectAll(r.home)
	})
}

func TestDamagedCopyOfRemovedNodeIsSalvaged(t *testing.T) {
	t.Parallel()
	bubble(t, damageOptions(3, 2), func(c *simulation.Cluster) {
		r := newDamageRun(c, 3)
		r.other().Kill()
		r.home.Kill()
		r.damage(storedCopy+`MANIFEST`, faultfs.Delete)
		startNode(c, r.home)
		c.Await("the other node is given up", func() error { return r.home.GiveUp(r.other().FullName()) })
		r.expectAll(r.home)
	})
}

func TestSlowDiskStepsAside(t *testing.T) {
	t.Parallel()
	for _, dir := range []string{"meta", "messages"} {
		for _, nodes := range []int{2, 3} {
			t.Run(fmt.Sprintf("%s/nodes=%d", dir, nodes), func(t *testing.T) {
				bubble(t, simulation.Options{Seed: 4, Nodes: nodes, Settings: servingAlone}, func(c *simulation.Cluster) { hangLeader(c, dir) })
			})
		}
	}
}

func hangLeader(c *simulation.Cluster, dir string) {
	awaitCopies(c)
	r := &damageRun{c: c, rng: rand.New(rand.NewPCG(4, 0)), home: c.Leader(), subs: map[string]*simulation.Client{}, sent: map[string][]string{}}
	r.addSession("jobs", "$share/g/jobs", r.home)
	r.publishSome(r.home)
	idle := connect(c, "idle", 4, true, r.home)
	release, began := r.home.HangDisk(dir), time.Now()
	defer release()
	idle.Publish("nowhere", "a write", 2, true)
	c.Await("a client of the healthy node connects", func() error {
		_, err := c.Client("device", 5, true).Connect(r.other())
		return err
	})
	if waited := time.Since(began); waited > 10*time.Second {
		c.T.Errorf("the client has waited for %v", waited)
	}
	time.Sleep(10 * time.Second)
	if _, err := c.Client("refused", 5, false).Connect(r.home); err == nil || idle.Connected() != nil {
		c.T.Error("the node with the slow disk still has clients")
	}
	r.subs["jobs"] = connect(c, "second worker", 5, true, r.other()) // it gets the backlog of the first one
	subscribe(c, r.subs["jobs"], "$share/g/jobs", 2)
	r.publishSome(r.other())
	r.expectAll(r.other())
	release()
	reopenAfterFence(c, r.home)
	r.publishSome(r.home)
	r.expectAll(r.home)
}

// The node must not continue with its old store, although the answer that reveals the loss comes late.
func TestSlowHolderIsAwaited(t *testing.T) {
	t.Parallel()
	bubble(t, damageOptions(5, 2), func(c *simulation.Cluster) {
		r := newDamageRun(c, 5)
		image := backUp(c, r.home)
		awaitCopies(c)
		r.publishSome(r.home)
		r.home.Kill()
		r.home.Restore(image)
		holder := r.other()
		holder.Kill()
		holder.LoadTime = 4 * time.Second
		started := make(chan error, 1)
		go func() { started <- holder.Start() }()
		time.Sleep(100 * time.Millisecond)
		r.mustSupervise(scrubbed)
		if err := <-started; err != nil {
			c.T.Fatal(err)
		}
		r.expectAll(r.home)
	})
}

func TestRepairContinuesWhenTheHolderIsRemoved(t *testing.T) {
	t.Parallel()
	bubble(t, damageOptions(6, 3), func(c *simulation.Cluster) {
		r := newDamageRun(c, 6)
		holder, third := holderOf(c, r.home)
		holder.Kill()
		r.home.Kill()
		r.damage(ownStore+`MANIFEST`, faultfs.Delete)
		ended := make(chan error, 1)
		go func() { ended <- r.supervise(scrubbed) }()
		time.Sleep(5 * time.Second)
		c.Await("the holder is removed", func() error { return third.Leave(holder.FullName()) })
		if err := <-ended; err != nil {
			c.T.Fatal(err)
		}
		r.expectAll(r.home)
	})
}

// A frame that the node sent during its repair would make the older frames in its spool count as duplicates.
func TestRepairKeepsSpooledMessages(t *testing.T) {
	t.Parallel()
	o := damageOptions(7, 3)
	o.Settings["message_store.copy_rate"] = "4KB"
	bubble(t, o, func(c *simulation.Cluster) {
		r := &damageRun{c: c, rng: rand.New(rand.NewPCG(7, 0)), home: c.Nodes[0], subs: map[string]*simulation.Client{}, sent: map[string][]string{}}
		holder, target := holderOf(c, r.home)
		r.addSession("far", "far", target)
		target.Stop()
		c.AwaitSettled()
		for range 10 {
			r.publishSome(r.home)
		}
		r.home.Kill()
		r.damage(ownStore+`MANIFEST`, faultfs.Delete)
		startNode(c, target)
		c.AwaitSettled()
		mover := connect(c, "mover", 5, true, target)
		subscribe(c, mover, "other", 2)
		mover.Disconnect()
		time.AfterFunc(4*time.Second, func() { mover.Connect(holder) }) // each member then sends a mark to target
		r.mustSupervise(scrubbed)
		r.expectAll(target)
	})
}
