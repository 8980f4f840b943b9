package simulation_test

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

var turnoverSeeds = flag.Uint64("turnover-seeds", 4, "number of runs in which the members of a group come and go")

// turnover is a declared group on two or three nodes. Its durable members move and end their sessions, while one node at a time is down.
type turnover struct {
	*workQueue
	rng      *rand.Rand
	producer *simulation.Client
	members  []*simulation.Client
	sent     []*simulation.Sending
	// qos is that of the members' subscriptions.
	qos          byte
	changeMember func(*simulation.Client)
}

// TestMemberTurnover has no split brain and loses no copy, so it needs no allowance.
func TestMemberTurnover(t *testing.T) {
	runSeeds(t, *turnoverSeeds, *budget/5, func(t *testing.T, seed uint64) {
		runTurnover(t, seed, func(w *turnover) {
			w.qos, w.changeMember = 2, w.changeSession
			w.declare(groupRules{})
			for i, work := range []time.Duration{0, 50 * time.Millisecond, 700 * time.Millisecond} {
				m := w.newWorker(fmt.Sprint("w", i), true, work)
				m.Window, m.DeliversAtRelease = []uint16{1, 4, 1000}[w.rng.IntN(3)], w.rng.IntN(2) == 0
				w.members = append(w.members, w.join(m, w.Nodes[i%2]))
			}
			w.runOutage(false)
			w.runOutage(seed%3 == 0)
			w.checkArrivals()
		})
	})
}

func runTurnover(t *testing.T, seed uint64, test func(*turnover)) {
	o := pairWith("shared_subscription_policy", "random", "shutdown_timeout", "30s")
	if seed%4 == 0 {
		o.Nodes, o.Settings = 3, map[string]string{"shutdown_timeout": "30s"}
	}
	o.Seed, o.Loss, o.LeaveTimeout, o.CollectsEvidence = seed, usualLoss, time.Minute, true
	bubble(t, o, func(c *simulation.Cluster) {
		q := &workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs"}}
		test(&turnover{workQueue: q, rng: rand.New(rand.NewPCG(seed, 0)), producer: c.Client("producer", 5, true)})
	})
}

func (w *turnover) chooseNode() *simulation.Node {
	for {
		if n := w.Nodes[w.rng.IntN(len(w.Nodes))]; n.Running() {
			return n
		}
	}
}

func (w *turnover) reconnect(cl *simulation.Client) {
	w.Await(cl.ID+" connects", func() error {
		w.reopenFenced()
		_, err := cl.Connect(w.chooseNode())
		if err == nil && cl != w.producer {
			err = cl.Subscribe(w.key.Subscription(), w.qos)
		}
		return err
	})
	cl.CleanStart = false
}

// act publishes some jobs, and changes some members.
func (w *turnover) act() {
	for range 1 + w.rng.IntN(6) {
		if w.producer.Connected() == nil || w.rng.IntN(4) == 0 {
			w.reconnect(w.producer)
		}
		w.sent = append(w.sent, w.send(w.producer, 2, numbered(fmt.Sprint("j", len(w.sent), "-"), 8)...)...)
		time.Sleep(time.Duration(w.rng.IntN(60)) * time.Millisecond)
		w.changeMember(w.members[w.rng.IntN(len(w.members))])
		time.Sleep(time.Millisecond << w.rng.IntN(12))
	}
}

func (w *turnover) changeSession(m *simulation.Client) {
	switch w.rng.IntN(7) {
	case 0:
		m.Drop()
	case 1:
		m.End()
	case 2:
		_, _ = m.Unsubscribe(w.key.Subscription()) // it may not be connected
	case 3:
		m.CleanStart = true
		fallthrough
	default:
		w.reconnect(m)
	}
}

func (w *turnover) runOutage(isRemoved bool) {
	awaitCopies(w.Cluster)
	w.act()
	n := w.chooseNode()
	[]func(){n.Kill, n.PowerOff, n.Stop}[w.rng.IntN(3)]()
	if w.act(); isRemoved {
		w.Await("the removal", func() error {
			if len(w.Nodes) > 2 {
				return w.chooseNode().Remove(n.FullName())
			}
			return w.chooseNode().GiveUp(n.FullName())
		})
		w.act()
		return
	}
	startNode(w.Cluster, n)
	w.act()
	w.Await("the return", func() error {
		w.reopenFenced()
		return w.CheckSettled()
	})
}

// finish lets the members do all jobs, and counts the dead letters by payload.
func (w *turnover) finish() (letters map[string]int) {
	for _, cl := range append(w.members, w.producer) {
		w.reconnect(cl)
	}
	w.awaitAnswers(w.sent)
	for range 12 { // the slow member also finishes the jobs of its former sessions
		time.Sleep(10 * time.Second)
		if f, _ := w.sumFigures(); f.waiting+f.retrying+f.inFlight == 0 {
			break
		}
	}
	letters = map[string]int{}
	for _, n := range w.Nodes {
		if n.Running() {
			for _, d := range w.listDead(n, "") {
				letters[string(d.Message.Payload)]++
			}
		}
	}
	return letters
}

// checkArrivals requires that each job has arrived once or is a dead letter.
func (w *turnover) checkArrivals() {
	letters, arrivals := w.finish(), map[string]int{}
	for _, m := range w.members {
		for _, job := range payloads(m) {
			arrivals[job]++
		}
	}
	for _, s := range w.sent {
		if a, d := arrivals[s.Payload], letters[s.Payload]; a > 1 || d > 1 || a+d == 0 {
			w.T.Errorf("%s has %d arrivals and %d dead letters", s.Payload, a, d)
		}
	}
	w.checkFigures(letters)
}

// checkFigures requires that the group has counted each job once.
func (w *turnover) checkFigures(letters map[string]int) {
	if f, accepted := w.sumFigures(); accepted != len(w.sent) || f != (groupFigures{completed: accepted - f.dead, dead: f.dead, letters: f.dead}) {
		w.T.Errorf("%d sent, %d accepted, %+v; dead letters: %v", len(w.sent), accepted, f, letters)
	}
	if w.T.Failed() {
		w.T.Log(w.History.About(5000))
	}
}

// reopenFenced restarts a node that has to continue from its copy, as the broker program does.
func (w *turnover) reopenFenced() {
	for _, n := range w.Nodes {
		if _, err := n.Ended(); errors.Is(err, broker.ErrCopyUsed) {
			startNode(w.Cluster, n)
		}
	}
}
