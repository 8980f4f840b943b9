//go:build !race

package ticket

import (
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/search"
)

// This file searches a model of the order in one session (internal/engine/DESIGN.md). One publisher and the subscriber change nodes at any
// moment, and every offer, page and flush may take any time. Gap is the real one. A node stands for its replica too, so none is skipped.
// The model assumes that tickets rise with real time, and that the owner applies a registration before it gets that connection's messages.

type whereabouts uint8

const (
	unpublished whereabouts = iota
	inOutbox
	onSource
	inQueue
	withClient
)

type orderedMessage struct {
	at     whereabouts
	origin uint8
	issued Time
}

type orderWorld struct {
	messages         [maxMessages]orderedMessage
	publisher, owner uint8
	connection       uint64
	clock, arrived   Time
	hasSource        bool
	frontier         Time
	gaps             [nodes]Gap
	flushBegan       [nodes]Time // 0 unless a flush is running
	isOvertaken      bool
}

type orderModel struct {
	without     string
	connections uint64
}

func (orderModel) IsSettled(w orderWorld) bool { return w.messages[maxMessages-1].at == withClient }

func (orderModel) FindFault(w orderWorld) string {
	if w.isOvertaken {
		return overtaken
	}
	return ""
}

func (m orderModel) Next(w orderWorld, visit func(search.Step, orderWorld)) {
	try := func(name string, node uint8, isChance bool, step func(*orderWorld, uint8) bool) {
		if next := w; step(&next, node) {
			visit(search.Step{Name: name, Of: int(node), IsChance: isChance}, next)
		}
	}
	try("publish on", w.publisher, false, m.publish)
	try("merge a page on", w.owner, false, m.mergePage)
	try("send from", w.owner, false, m.send)
	try("subscriber moves to", 1, true, m.moveSubscriber)
	for node := range uint8(nodes) {
		try("publisher moves to", node, true, m.movePublisher)
		try("offer from", node, false, m.offer)
		try("begin to flush", node, false, m.beginFlush)
		try("finish flushing", node, false, m.finishFlush)
	}
}

// findOldest returns the first message in a place, or nil. origin applies only to outboxes.
func (w *orderWorld) findOldest(at whereabouts, origin uint8) *orderedMessage {
	for i := range w.messages {
		if x := &w.messages[i]; x.at == at && (at != inOutbox || x.origin == origin) {
			return x
		}
	}
	return nil
}

func (orderModel) publish(w *orderWorld, node uint8) bool {
	x := w.findOldest(unpublished, 0)
	if x == nil {
		return false
	}
	w.clock++
	*x = orderedMessage{inOutbox, node, w.clock}
	if node == w.owner && w.findOldest(inOutbox, node) == x {
		x.at = inQueue
	}
	return true
}

func (orderModel) offer(w *orderWorld, node uint8) bool {
	x := w.findOldest(inOutbox, node)
	if x != nil {
		x.at = inQueue
	}
	return x != nil
}

func (m orderModel) movePublisher(w *orderWorld, node uint8) bool {
	if node == w.publisher || w.connection == m.connections {
		return false
	}
	w.connection++
	isCovered := m.without == "a second flush" && w.flushBegan[w.publisher] != 0
	if m.without != "a gap for the publisher" && !isCovered {
		w.gaps[w.publisher].Open(w.connection)
	}
	w.publisher = node
	return true
}

func (m orderModel) moveSubscriber(w *orderWorld, node uint8) bool {
	if node == w.owner {
		return false
	}
	for x := w.findOldest(inQueue, 0); x != nil; x = w.findOldest(inQueue, 0) {
		x.at = onSource
	}
	w.owner, w.hasSource = node, true
	for i := range w.gaps { // in the worst case, the new owner has just flushed all nodes for its other sessions
		w.gaps[i], w.flushBegan[i] = Gap{flushed: w.clock}, 0
		if m.without != "gaps for the subscriber" {
			w.gaps[i].Open(NoConnection)
		}
	}
	w.clock++
	w.arrived = w.clock
	return true
}

func (orderModel) mergePage(w *orderWorld, _ uint8) bool {
	if x := w.findOldest(onSource, 0); x != nil {
		x.at, w.frontier = inQueue, x.issued
	} else {
		w.hasSource, w.frontier = false, 0
	}
	return true
}

func (orderModel) beginFlush(w *orderWorld, node uint8) bool {
	if !w.gaps[node].IsOpen() || w.flushBegan[node] != 0 {
		return false
	}
	w.gaps[node].BeginFlush()
	w.flushBegan[node] = w.clock
	return true
}

func (orderModel) finishFlush(w *orderWorld, node uint8) bool {
	began := w.flushBegan[node]
	if x := w.findOldest(inOutbox, node); began == 0 || x != nil && x.issued <= began {
		return false
	}
	w.gaps[node].FinishFlush(began, true)
	w.flushBegan[node] = 0
	return true
}

func (m orderModel) send(w *orderWorld, _ uint8) bool {
	x := w.findOldest(inQueue, 0)
	if x == nil || w.hasSource && x.issued > w.frontier && m.without != "the frontier" {
		return false
	}
	for node := range uint8(nodes) {
		if node != x.origin && w.gaps[node].Holds(x.issued, w.connection, w.arrived) {
			return false
		}
	}
	x.at = withClient
	w.isOvertaken = slices.ContainsFunc(w.messages[:], func(older orderedMessage) bool {
		return older.at != unpublished && older.at != withClient && older.issued < x.issued
	})
	return true
}

func (m orderModel) run() search.Result {
	return search.Run(m, orderWorld{publisher: sender, connection: 1, clock: 1})
}

func TestSearchFindsNoOvertaking(t *testing.T) {
	m := orderModel{connections: 2}
	if *isDeep {
		m.connections = 3
	}
	r := m.run()
	if t.Logf("%d states", r.States); r.Fault != "" {
		t.Errorf("%s after: %s", r.Fault, r.Trace)
	}
}

func TestOrderNeedsEachRule(t *testing.T) {
	for _, rule := range []string{"the frontier", "a gap for the publisher", "gaps for the subscriber", "a second flush"} {
		r := orderModel{without: rule, connections: 2}.run()
		if t.Logf("without %s: %+v", rule, r); r.Fault != overtaken {
			t.Errorf("without %s: got %q, want %q", rule, r.Fault, overtaken)
		}
	}
}
