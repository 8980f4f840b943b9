package simulation_test

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/mqadmin/mqadmin/internal/test/replay"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

var linearSeeds = flag.Uint64("linear-seeds", defaultLinearSeeds, "histories to check for linearizability")

// TestLinearizable lets clients on all nodes race for the same client ids,
// subscriptions and retained topics, while nodes are killed, lose their power,
// stop and are cut off, and looks for an order of all that they were answered.
func TestLinearizable(t *testing.T) {
	runSeeds(t, *linearSeeds, *budget/5, func(t *testing.T, seed uint64) {
		if replay.Delegate(t) {
			return
		}
		o := simulation.Options{Seed: seed, Nodes: 3, Loss: usualLoss, Settings: map[string]string{}}
		for _, key := range netsplitSettings {
			o.Settings[key] = "off"
		}
		l := &ledger{}
		var story *simulation.History
		bubble(t, o, func(c *simulation.Cluster) {
			story = c.History
			race(c, l, seed)
		})
		// The search has a timeout, so it runs in real time.
		for prefix, model := range map[string]porcupine.Model{"topic": retainedValue(), "id": registration()} {
			operations, unknown := l.check(model, prefix, func(text string) { t.Error(text) })
			t.Logf("%s: %d operations, %d of them without an answer", prefix, operations, unknown)
		}
		if t.Failed() {
			saveHistory(t, &record.Run{Seed: seed, Events: story.Record()})
		}
	})
}

// race starts the clients, and returns when they and the faults are over.
func race(c *simulation.Cluster, l *ledger, seed uint64) {
	p := plan{seed: seed, nodes: len(c.Nodes), delay: time.Millisecond}
	p.faults = drawSteps(rand.New(rand.NewPCG(seed, 99)), 4, p.nodes, []stepKind{
		faultKill, faultPowerOff, faultStop, faultBlackout, faultIsolate, faultCutLink, faultPause, faultTear, faultSlow, faultClockStep,
	})
	for i := range p.faults {
		p.faults[i].lasts %= 9 * time.Second // requests without an answer make the search expensive
	}
	w := newWorkload(c, p)
	for i := range 6 {
		r := &contender{w: w, l: l, rng: w.source(i), number: i}
		w.wg.Go(func() { r.contend(i % 2) })
	}
	for i := range 3 {
		r := &contender{w: w, l: l, rng: w.source(10 + i), number: i}
		w.wg.Go(r.retain)
		r = &contender{w: w, l: l, rng: w.source(20 + i), number: 3 + i}
		w.wg.Go(func() { r.read(c.Nodes[i]) })
	}
	w.disturb()
	w.wg.Wait()
	for _, f := range w.findings {
		c.T.Errorf("seed %d: %s", seed, f.Text)
	}
}

// contender is one of the clients.
type contender struct {
	w      *workload
	l      *ledger
	rng    *rand.Rand
	number int
	conns  int
}

const contended = 2 // topics and filters that all share

// oneID is how long clients fight for one client id. The search for an order
// grows exponentially with the requests that have no answer.
const oneID = 6 * time.Second

// contend takes a session over again and again, and changes its subscriptions
// while it has it.
func (r *contender) contend(group int) {
	for !r.w.over() {
		id := fmt.Sprintf("id%d-%d", group, time.Since(r.w.began)/oneID)
		cl := r.w.c.Client(id, 5, r.rng.IntN(4) > 0)
		cl.CleanStart = r.rng.IntN(5) == 0
		r.conns++
		conn := r.conns*100 + r.number
		node := r.rng.IntN(len(r.w.c.Nodes))
		op := r.l.call(id, r.number, connecting{conn: conn, node: node + 1, clean: cl.CleanStart || !cl.Durable, durable: cl.Durable})
		there, err := cl.Connect(r.w.c.Nodes[node])
		if _, ok := errors.AsType[*net.OpError](err); ok {
			r.l.retract(id, op)
		}
		if err != nil {
			pause(r.rng, time.Second)
			continue
		}
		r.l.answered(op, present(there))
		for range r.rng.IntN(8) {
			pause(r.rng, 300*time.Millisecond)
			if cl.Connected() == nil {
				break
			}
			r.change(cl, id, conn)
		}
		if r.rng.IntN(2) == 0 {
			cl.Drop() // otherwise it stays, to be taken over
		}
	}
}

// change subscribes or unsubscribes.
func (r *contender) change(cl *simulation.Client, id string, conn int) {
	filter := fmt.Sprint("f", r.rng.IntN(contended))
	if r.rng.IntN(2) == 0 {
		op := r.l.call(id, r.number, subscribing{conn, filter})
		if cl.Subscribe(filter, 1) == nil {
			r.l.answered(op, granted{})
		}
		return
	}
	op := r.l.call(id, r.number, unsubscribing{conn, filter})
	if was, err := cl.Unsubscribe(filter); err == nil {
		r.l.answered(op, existed(was))
	}
}

// retain publishes retained values, each of them new, and removes them.
func (r *contender) retain() {
	for n := 0; !r.w.over(); n++ {
		cl := r.w.c.Client(fmt.Sprintf("writer%d-%d", r.number, n), 5, false)
		if _, err := cl.Connect(r.w.anyNode(r.rng)); err != nil {
			pause(r.rng, time.Second)
			continue
		}
		for i := 0; i < 20 && !r.w.over() && cl.Connected() != nil; i++ {
			topic, payload := fmt.Sprint("topic", r.rng.IntN(contended)), ""
			if r.rng.IntN(5) > 0 {
				payload = fmt.Sprintf("%d.%d.%d", r.number, n, i)
			}
			op := r.l.call(topic, r.number, retaining(payload))
			if !kept(cl, cl.Publish(topic, payload, 1, true)) {
				break
			}
			r.l.answered(op, granted{})
			pause(r.rng, 300*time.Millisecond)
		}
		cl.Drop()
	}
}

// kept waits for the answer to a PUBLISH and reports whether it was a success.
func kept(cl *simulation.Client, s *simulation.Sending) bool {
	select {
	case <-s.Done():
		return s.Kept
	case <-cl.Gone():
	case <-time.After(15 * time.Second):
	}
	return false
}

// read subscribes to topics on one node, again and again: each time the
// retained message comes.
func (r *contender) read(n *simulation.Node) {
	cl := r.w.c.Client(fmt.Sprint("reader", r.number), 5, false)
	for ; !r.w.over(); pause(r.rng, 100*time.Millisecond) {
		if cl.Connected() == nil {
			if _, err := cl.Connect(n); err != nil {
				pause(r.rng, time.Second)
				continue
			}
		}
		topic := fmt.Sprint("topic", r.rng.IntN(contended))
		op := r.l.call(topic, r.number, reading{})
		if !r.retained(cl, topic, op) {
			r.l.retract(topic, op)
		}
	}
}

// retained subscribes and receives the retained message, if there is one. Without one it waits for
// longer than a message can take: the broker handles UNSUBSCRIBE after it has read retained
// messages.
func (r *contender) retained(cl *simulation.Client, topic string, op *porcupine.Operation) bool {
	before, number := len(cl.Got()), cl.Number()
	if cl.Subscribe(topic, 1) != nil {
		return false
	}
	after := topic
	if r.rng.IntN(2) == 0 {
		after = "nothing" // the node keeps its route for the next time
	}
	if _, err := cl.Unsubscribe(after); err != nil {
		return false
	}
	for range 20 {
		for _, m := range cl.Got()[before:] {
			if m.Retain && m.Topic == topic {
				r.l.answered(op, value(m.Payload))
				return true
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
	r.l.answered(op, value(""))
	return cl.Connected() != nil && cl.Number() == number
}
