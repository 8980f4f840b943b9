package wills_test

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/wills"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
	"github.com/mqadmin/mqadmin/internal/test/nodetest"
)

// rig is a Publisher with real metadata, in which a device has registered its will. Package simulation tests the wills of failed nodes.
type rig struct {
	*wills.Publisher
	member *nodetest.Node
	node   *local.Node
	device session.RegisterRequest
	// firstResult is that of the first publication. Later ones succeed.
	firstResult error
	attempts    atomic.Int32
}

func newRig(t *testing.T) *rig {
	t.Parallel()
	n := nodetest.Start(t, "a@127.0.0.1", nodetest.Cookie)
	r := &rig{member: n, device: nodetest.Durable("device")}
	r.node = local.New(local.Config{Self: n.ID, Meta: n.Meta, Port: n.Port, Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(r.node.Close)
	r.Publisher = wills.New(wills.Config{Node: r.node, Sessions: r, Failover: n.Failover})
	r.OnQuorumChanged(true)
	r.device.Will = &queue.Will{Message: &message.Message{Topic: "gone"}}
	r.device.Will.Epoch = n.Connect(t, r.device).Epoch
	return r
}

func (r *rig) PublishWill(_ message.SessionID, _ queue.Will, done func(error)) {
	if r.attempts.Add(1) == 1 {
		done(r.firstResult)
	} else {
		done(nil)
	}
}

func (r *rig) publish() <-chan error {
	result := make(chan error, 1)
	r.Publish(r.device.ID, *r.device.Will, func(err error) { result <- err })
	return result
}

func (r *rig) expect(t *testing.T, attempts int32, hasCopy bool) {
	t.Helper()
	poll.Until(t, "the publisher is idle", r.IsIdle)
	if _, has := r.member.Meta.Will(r.device.ID); has != hasCopy || r.attempts.Load() != attempts {
		t.Errorf("%d attempts, want %d; the metadata has the will: %t", r.attempts.Load(), attempts, has)
	}
}

func TestWillIsPublishedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		firstResult error
		attempts    int32
	}{"at once": {nil, 1}, "after a failure": {errors.New("full"), 2}, "too large": {peer.ErrTooLarge, 1}} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.firstResult = c.firstResult
			for range 2 {
				if err := <-r.publish(); err != nil {
					t.Fatal(err)
				}
				r.expect(t, c.attempts, false)
			}
		})
	}
}

func TestWaitingWillEndsWhenItsClientReturns(t *testing.T) {
	r := newRig(t)
	r.OnQuorumChanged(false)
	result := r.publish()
	r.expect(t, 0, true)
	r.member.Connect(t, nodetest.Durable("device"))
	if err := <-result; err != nil {
		t.Fatal(err)
	}
	r.expect(t, 0, false)
}

func TestStoppingNodeLeavesItsWillsToOthers(t *testing.T) {
	r := newRig(t)
	r.Suspend()
	result := r.publish()
	r.node.Close()
	if <-result == nil {
		t.Error("the will counts as published")
	}
	r.expect(t, 0, true)
}
