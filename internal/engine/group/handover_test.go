package group

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// beginMove reconnects a durable member to another node, which merges its queue. finish deletes the queue on the source.
func (w *client) beginMove(to *node, p profile) (moved *client, finish func()) {
	id, isTheirs := message.SessionID{ClientID: w.member.ClientID}, func() bool { return true }
	page, err := w.n.cfg.Queues.Export(to.t.Context(), id, 0, queue.PageEntries, isTheirs)
	to.must(err)
	_, err = to.cfg.Queues.Open(queue.OpenRequest{ID: id, Durable: true, Expiry: expiryOf(true), Options: to.conditions.queues})
	to.must(err)
	to.must(to.cfg.Queues.Merge(to.t.Context(), id, page))
	return to.join(id.ClientID, p), func() { to.must(w.n.cfg.Queues.DeleteExported(id, page.Token, isTheirs)) }
}

func (w *client) move(to *node, p profile) *client {
	moved, finish := w.beginMove(to, p)
	finish()
	return moved
}

func TestTopicWaitsForASession(t *testing.T) {
	for _, route := range []string{"ab", "ba", "bc", "aba", "bab", "bcab"} {
		t.Run(route, func(t *testing.T) {
			withPair(t, func(c *testCluster, a, _ *node) {
				c.addNode()
				c.declare(groupinfo.Declaration{Policy: byTopic, Window: 5, RetriesRejected: true})
				light, _, heavy := rankMembers("t")
				w := c.nodes[route[0]-'a'].join(light, durable2)
				a.publish("t:1", "t:2")
				w.expect("t:1")
				for _, name := range route[1:] {
					w = w.move(c.nodes[name-'a'], durable2)
					awaitTicks(3)
					w.expect("t:1")
				}
				other := a.join(heavy, durable2)
				other.expect()
				w.reject("t:1")
				awaitTicks(3)
				other.complete("t:1", "t:2")
				c.expect(figures{completed: 2})
			})
		})
	}
}

func TestJobOnItsWayDoesNotFollowASession(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		c.declare(groupinfo.Declaration{Policy: byTopic, Window: 5})
		light, _, heavy := rankMembers("t")
		w := b.join(light, durable2)
		resume := c.delayLink(a, b)
		a.publish("t:1")
		w = w.move(c.addNode(), durable2)
		resume()
		w.expect("t:1")
		other := a.join(heavy, durable2)
		a.publish("t:2")
		awaitTicks(3)
		other.expect()
		w.acknowledge("t:1")
		other.complete("t:2")
		c.expect(figures{completed: 2})
	})
}

func TestTopicContinuesAfterAHandover(t *testing.T) {
	for name, proceed := range map[string]func(a *node, w *client, finish func()){
		"the job is finished first": func(_ *node, w *client, finish func()) {
			w.acknowledge("t:1")
			finish()
		},
		"the session returns to its outdated queue": func(a *node, w *client, _ func()) {
			w.acknowledge("t:1")
			w.move(a, durable2)
		},
		"the session ends": func(_ *node, w *client, finish func()) {
			finish()
			w.endSession()
		},
		"the new owner is down": func(_ *node, w *client, finish func()) {
			finish()
			w.n.crash()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withPair(t, func(c *testCluster, a, b *node) {
				c.declare(groupinfo.Declaration{Policy: byTopic, Window: 5, RetriesRejected: true})
				light, _, heavy := rankMembers("t")
				w := a.join(light, durable2)
				a.publish("t:1", "t:2", "u:1") // the last one keeps the queue from becoming empty
				other := a.join(heavy, durable2)
				w, finish := w.beginMove(b, durable2)
				w.expect("t:1", "u:1")
				proceed(a, w, finish)
				awaitTicks(2)
				other.complete("t:2")
			})
		})
	}
}

// Under a new ticket, it could arrive twice.
func TestJobInDoubtFollowsASession(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		c.declare(groupinfo.Declaration{Policy: byTopic})
		w := b.join("w", durable2)
		resume := c.delayLink(a, b)
		a.publish("t:1")
		a.cfg.Outboxes.DoubtEntries()
		w = w.move(a, durable2)
		resume()
		w.complete("t:1")
		expectEqual(c.t, "returned jobs", a.returned.Value(), 0)
	})
}
