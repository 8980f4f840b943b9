package meta

import (
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// slowObserver takes time for each call, as the router does for many subscriptions. The time is real, because virtual
// time stands still while a goroutine waits for the mutex that the store holds during the call.
type slowObserver struct{ Observer }

func (o slowObserver) Apply(index uint64, events []state.Event) {
	time.Sleep(50 * time.Millisecond)
	o.Observer.Apply(index, events)
}

func (o slowObserver) Reset(index uint64, v *state.View) {
	time.Sleep(50 * time.Millisecond)
	o.Observer.Reset(index, v)
}

// TestOpenWaitsForObserver: a single node must know its routes before it accepts a message.
func TestOpenWaitsForObserver(t *testing.T) {
	n := newNetwork(t).node(1).start()
	reg := mustRegister(t, n, durable("c"), Options{})
	mustSubscribe(t, n, "c", reg.Epoch, Options{}, "a/#")
	n.crash()
	n.start(func(c *Config) { c.Observer = slowObserver{c.Observer} })
	if !n.rec.hasRoute("a/#", 1) {
		t.Error("Open returned before the observer had the stored routes")
	}
}
