package simulation_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

var (
	keySeeds = flag.Uint64("key-seeds", min(2, defaultRestartSeeds), "number of workloads with keys to run")
	keyRate  = flag.Int("key-rate", 5, "keys per second in those workloads")
)

// keyWorkload publishes each key three times, at about the same time and through different nodes.
type keyWorkload struct {
	*workQueue
	began time.Time
	// total is 0 until the last event is over.
	total  atomic.Int64
	isOver atomic.Bool
}

const keyPublishers = 3

func formatKeyedJob(key, publisher int) string {
	return fmt.Sprintf(`{"key":%d,"by":%d}`, key, publisher)
}

func declareKeyedGroup(c *simulation.Cluster, policy string) *workQueue {
	q := &workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs"}}
	d := groupinfo.NewDeclaration(q.key)
	d.KeyField, d.Policy = "${payload.key}", policy
	q.declare(d)
	time.Sleep(time.Second)
	return q
}

// TestKeyWorkload checks that each key is done once, through a crash, a power failure, a cut and a restart of each node in turn.
func TestKeyWorkload(t *testing.T) {
	runSeeds(t, *keySeeds, *budget, func(t *testing.T, seed uint64) {
		rng, o := rand.New(rand.NewPCG(seed, 0)), simulation.Options{Seed: seed, Nodes: 2, Settings: pairSettings}
		if seed%2 == 1 {
			o.Nodes, o.HasWitness = 3, seed%4 == 1
		}
		bubble(t, o, func(c *simulation.Cluster) {
			w := &keyWorkload{workQueue: declareKeyedGroup(c, pick(rng, "random", "prefer_local", "by_topic")), began: time.Now()}
			var publishing, working sync.WaitGroup
			defer working.Wait()
			defer publishing.Wait()
			defer w.isOver.Store(true)
			workers := []*simulation.Client{w.newWorker("first", true, 0), w.newWorker("second", true, 0)}
			for i, cl := range workers {
				w.join(cl, c.Nodes[i])
				working.Go(func() { w.work(cl, i) })
			}
			for i := range keyPublishers {
				publishing.Go(func() { w.publish(i) })
			}
			w.runEvents(rng, o.HasWitness)
			w.total.Store(int64(w.countDueKeys()))
			publishing.Wait()
			w.check(workers)
		})
	})
}

func (w *keyWorkload) countDueKeys() int {
	if total := w.total.Load(); total > 0 {
		return int(total)
	}
	return int(time.Since(w.began).Seconds() * float64(*keyRate))
}

// stayConnected tries the first two nodes in turn, from the one with an index on.
func (w *keyWorkload) stayConnected(cl *simulation.Client, index int) {
	for ; cl.Connected() == nil && !w.isOver.Load(); index++ {
		if _, err := cl.Connect(w.Nodes[index%2]); err != nil {
			time.Sleep(300 * time.Millisecond)
		}
	}
}

func (w *keyWorkload) work(cl *simulation.Client, index int) {
	for ; !w.isOver.Load(); time.Sleep(300 * time.Millisecond) {
		w.stayConnected(cl, index)
	}
}

// publish sends each job until it has an acknowledgement, as an application does. Only the last publisher has a durable session.
func (w *keyWorkload) publish(index int) {
	cl := w.Client(fmt.Sprint("publisher", index), 5, index == keyPublishers-1)
	var unanswered []string
	for next := 0; (len(unanswered) > 0 || int64(next) < w.total.Load() || w.total.Load() == 0) && !w.isOver.Load(); time.Sleep(200 * time.Millisecond) {
		for ; next < w.countDueKeys() && len(unanswered) < 100; next++ {
			unanswered = append(unanswered, formatKeyedJob(next, index))
		}
		if n := cl.Connected(); n != w.Nodes[index%2] && next%50 < 5 {
			cl.Disconnect()
		}
		w.stayConnected(cl, index)
		sent, deadline := w.send(cl, 2, unanswered...), time.After(10*time.Second)
		unanswered = nil
		for _, s := range sent {
			select {
			case <-s.Done():
				if s.Kept && s.Refused == 0 {
					continue
				}
			case <-cl.Gone():
			case <-deadline:
				cl.Drop()
			}
			unanswered = append(unanswered, s.Payload)
		}
	}
}

func (w *keyWorkload) runEvents(rng *rand.Rand, hasWitness bool) {
	var events []func()
	for _, n := range w.Nodes {
		pause := func() { time.Sleep(between(rng, 100*time.Millisecond, 20*time.Second)) }
		for _, end := range []func(){n.Kill, n.PowerOff, n.Stop} {
			events = append(events, func() {
				end()
				pause()
				startNode(w.Cluster, n)
			})
		}
		events = append(events, func() {
			w.Split([]*simulation.Node{n}, slices.DeleteFunc(slices.Clone(w.Nodes), func(o *simulation.Node) bool { return o == n }))
			pause()
			w.Heal()
		})
	}
	rng.Shuffle(len(events), func(i, k int) { events[i], events[k] = events[k], events[i] })
	for _, event := range events {
		time.Sleep(between(rng, time.Second, 2*time.Second))
		event()
		time.Sleep(15 * time.Second)
		w.AwaitSettled()
		w.Await("all copies are current", func() error {
			for i, n := range w.Nodes {
				if isWitness := hasWitness && i == 2; !isWitness && findCurrentHolder(n) == 0 {
					return fmt.Errorf("that of %s is not", n.Name)
				}
			}
			return nil
		})
	}
}

// check accepts a dead letter in the place of a delivery, because a fault can interrupt the exchange with a worker.
func (w *keyWorkload) check(workers []*simulation.Client) {
	w.Await("the group is empty", func() error {
		if f, _ := w.sumFigures(); f.waiting+f.retrying+f.inFlight > 0 {
			return fmt.Errorf("%+v", f)
		}
		return nil
	})
	delivered, dead := map[string][]string{}, map[string][]string{}
	add := func(to map[string][]string, payload string) {
		key, _, _ := strings.Cut(payload, ",")
		to[key] = append(to[key], payload)
	}
	for _, cl := range workers {
		for _, r := range cl.Got() {
			add(delivered, r.Payload)
		}
	}
	for _, n := range w.Nodes {
		for _, d := range w.listDead(n, "") {
			add(dead, string(d.Message.Payload))
		}
	}
	for i := range w.countDueKeys() {
		key := fmt.Sprintf(`{"key":%d`, i)
		if jobs := slices.Compact(slices.Concat(delivered[key], dead[key])); len(jobs) != 1 || len(delivered[key]) > 1 || len(dead[key]) > 1 {
			w.T.Fatalf("key %d: delivered %v, dead %v\n%s", i, delivered[key], dead[key], w.History.About(60, key+","))
		}
	}
	f, accepted := w.sumFigures()
	w.T.Logf("%d keys, %d accepted: %+v", w.countDueKeys(), accepted, f)
}

func TestKeysOutliveTheirNode(t *testing.T) {
	t.Parallel()
	for _, fate := range []string{"leave", "removal", "lost disk", "backup"} {
		t.Run(fate, func(t *testing.T) {
			bubble(t, pairWith(), func(c *simulation.Cluster) {
				q, a, b := declareKeyedGroup(c, ""), c.Nodes[0], c.Nodes[1]
				awaitCopies(c)
				q.join(q.newWorker("w", false, 0), b)
				q.produce(a, 2, formatKeyedJob(1, 0), formatKeyedJob(2, 0))
				q.expectFigures(groupFigures{completed: 2})
				want := groupFigures{completed: 3, repeated: 1}
				switch fate {
				case "leave":
					q.must(b.Leave(a.FullName()))
				case "removal":
					q.must(killFirst(c).GiveUp(a.FullName()))
				case "lost disk":
					a.Kill()
					q.must(a.RemoveData("messages"))
					c.Await("the start with the second copy", a.Start)
				case "backup":
					file, _ := mustSave(c, b, false)
					q.Cluster = restoreIntoNew(c.T, file, pairWith())
					b, want.completed = q.Nodes[1], 1
				}
				time.Sleep(30 * time.Second)
				powerCycle(q.Cluster, b)
				late := q.join(q.newWorker("late", false, 0), b)
				q.produce(b, 2, formatKeyedJob(2, 1), formatKeyedJob(3, 1))
				q.expectFigures(want)
				expect(q.Cluster, late, formatKeyedJob(3, 1))
			})
		})
	}
}
