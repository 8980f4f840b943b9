package router

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// storedID stands for the packet identifier of a durable publisher.
type storedID struct{ err error }

func (s storedID) StoreInbound(tx *txn.Tx) error {
	tx.Sync()
	return s.err
}

// subscribeAll adds one subscriber of each kind, and returns a function that compares the messages of each.
func (p *pair) subscribeAll(t *testing.T) (expect func(...uint64)) {
	p.connectDurable("here", p.here)
	p.connectDurable("there", p.there)
	p.there.meta.sessions[clientID("clean")] = &state.Session{Owner: other}
	p.there.connect(clientID("worker"), true)
	for _, w := range []*world{p.here, p.there} {
		w.subscribe(t, "clean", message.Subscription{Filter: "t", QoS: 2})
		w.joinGroup(other, true, "worker")
	}
	p.here.Apply(1, []state.Event{state.RouteChanged{Filter: "t", Node: other, Present: true}})
	return func(want ...uint64) {
		t.Helper()
		for w, clients := range map[*world][]string{p.here: {"here", "clean"}, p.there: {"there", "clean", "worker"}} {
			for _, client := range clients {
				w.expect(client, want...)
			}
		}
	}
}

func TestNothingLeavesBeforeTheBatchOfItsPublish(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		expect, resume := p.subscribeAll(t), p.here.replica.Delay()
		first, repeat := p.here.send(1, session.PublishOptions{Inbound: storedID{}}), p.here.send(1, session.PublishOptions{IsRepeat: true})
		if expect(); len(first)+len(repeat) > 0 {
			t.Error("the publisher was answered")
		}
		resume()
		must(t, errors.Join((<-first).Err, (<-repeat).Err))
		expect(1)
	})
}

func TestFailedPublishReachesAllOrNone(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		expect := p.subscribeAll(t)
		fail := func(n uint64, id storedID, isAccepted bool) {
			done := p.here.send(n, session.PublishOptions{Inbound: id})
			p.here.replica.Refuses.Store(false)
			p.here.replica.Fails.Store(false)
			if r := <-done; r.Err == nil || r.IsAccepted != isAccepted {
				t.Errorf("message %d: %+v", n, r)
			}
		}
		fail(1, storedID{session.ErrTakenOver}, false)
		p.here.replica.Refuses.Store(true)
		fail(2, storedID{}, false)
		p.here.replica.Fails.Store(true)
		fail(3, storedID{}, true)
		expect(3)
	})
}

// A publisher that got no answer would keep its connection open on a node that cannot store anything.
func TestPublisherLearnsOfALastingFailure(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.connectDurable("d", p.there)
		p.here.replica.Fails.Store(true)
		done := p.here.send(1, session.PublishOptions{Inbound: storedID{}})
		if p.there.expect("d"); len(done) == 0 || (<-done).Err == nil {
			t.Error("the publisher got no error")
		}
	})
}

func TestMessagesWaitForAnUnreachableNode(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		expect := p.subscribeAll(t)
		p.setDown(true)
		must(t, (<-p.here.send(1, session.PublishOptions{})).Err)
		p.setDown(false)
		must(t, (<-p.here.send(2, session.PublishOptions{})).Err)
		expect(1, 2)
	})
}

func TestPublisherWaitsForTheDiskOfTheOwner(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.connectDurable("d", p.there)
		p.losesAnswer.Store(true)
		p.there.replica.Fails.Store(true)
		done := p.here.send(1, session.PublishOptions{})
		if time.Sleep(20 * time.Millisecond); len(done) > 0 {
			t.Error("a repeated offer was confirmed before the first one was durable")
		}
		p.there.replica.Fails.Store(false)
		must(t, (<-done).Err)
		p.there.expect("d", 1)
	})
}

func TestEntryFollowsItsSession(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.connectDurable("d", p.there)
		p.there.putDurable("d", state.Session{Owner: self}) // only the former owner knows of the move
		must(t, (<-p.here.send(1, session.PublishOptions{})).Err)
		p.connectDurable("d", p.here)
		must(t, (<-p.here.send(2, session.PublishOptions{})).Err)
		p.here.expect("d", 1, 2)
		p.there.expect("d")
	})
}

func TestEntryEndsWithItsSession(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.connectDurable("d", p.there)
		next := state.Session{Owner: other, CleanStartStamp: 5, Stamp: state.Stamp{Time: 5}}
		p.there.putDurable("d", next)
		must(t, (<-p.here.send(1, session.PublishOptions{})).Err)
		p.here.putDurable("d", next)
		p.here.send(2, session.PublishOptions{})
		if p.there.expect("d", 2); p.here.countLosses() != 1 {
			t.Errorf("%d losses", p.here.countLosses())
		}
	})
}

// Subscriptions keep their QoS, identifier and Retain As Published on every path [MQTT-3.3.4-3] [MQTT-3.3.1-13]. With
// SeparateOverlapping each gets its own copy.
func TestSubscriptionOptionsReachTheClient(t *testing.T) {
	subs := []message.Subscription{{Filter: "t", Identifier: 1}, {Filter: "+", QoS: 1, Identifier: 2, RetainAsPublished: true}}
	shared := message.Subscription{Filter: "$share/g/t", QoS: 1, Identifier: 3, RetainAsPublished: true}
	withPair(t, func(t *testing.T, p *pair) {
		id := clientID("d")
		p.connectDurable("d", p.there)
		for _, w := range []*world{p.here, p.there} {
			w.cfg.SeparateOverlapping, w.meta.subs[id] = true, append(subs, shared)
			w.Apply(1, []state.Event{
				state.SubscriptionsChanged{Session: id, Added: subs},
				state.SharedChanged{Present: true, Member: state.SharedMember{Session: id, Group: "g", Inner: "t", Durable: true, Subscription: shared}},
			})
		}
		for i, from := range []*world{p.here, p.here, p.there, p.there} {
			n, qos := uint64(i+1), byte(i%2)
			from.publish(t, &message.Message{ID: message.ID{Origin: self, Sequence: n}, Topic: "t", QoS: 2 * qos, Retain: true})
			p.there.expect("d", n, n, n)
			var got []string
			for _, o := range p.there.received()["d"] {
				got = append(got, fmt.Sprint(o.SubscriptionIDs, o.QoS, o.Retain))
			}
			if slices.Sort(got); strings.Join(got, ", ") != fmt.Sprintf("[1] 0 false, [2] %d true, [3] %[1]d true", qos) {
				t.Errorf("message %d: %q", n, got)
			}
			p.there.forget()
		}
	})
}

func TestQoS0GoesToTheRecipientsOfItsFrame(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		for _, client := range []string{"stays", "has left", "not open yet", "has come"} {
			p.connectDurable(client, p.there)
		}
		p.there.putDurable("has left", state.Session{Owner: self})
		p.there.cfg.Queues.Delete(clientID("not open yet"))
		p.here.putDurable("has come", state.Session{Owner: self})
		p.here.publish(t, &message.Message{Topic: "t"})
		if got := p.there.names(); !slices.Equal(got, []string{"stays"}) || p.there.countLosses() != 2 {
			t.Errorf("delivered to %v, %d losses", got, p.there.countLosses())
		}
	})
}

// The end of a clean session must not remove the subscription of the durable session that has taken its id elsewhere.
func TestCleanSessionEndsAfterItsSuccessorSubscribed(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.here.subscribe(t, "c", message.Subscription{Filter: "t", QoS: 1})
		p.connectDurable("c", p.there)
		p.here.RemoveClean(clientID("c"))
		p.here.send(1, session.PublishOptions{})
		p.there.expect("c", 1)
	})
}

// A client may resume its session on another node and let it end with the connection.
func TestResumedSessionWithoutExpiryGetsItsEntries(t *testing.T) {
	withPair(t, func(_ *testing.T, p *pair) {
		p.connectDurable("d", p.there)
		p.there.meta.sessions[clientID("d")] = &state.Session{Owner: other, Present: true, Stamp: state.Stamp{Time: 5}}
		p.here.send(1, session.PublishOptions{})
		p.there.expect("d", 1)
	})
}

func TestStoppingNodeAcceptsNothing(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.subscribeAll(t)
		p.there.cfg.Queues.Close()
		f := &peer.Publish{Message: &message.Message{Topic: "t", QoS: 1}}
		p.there.Receive(t.Context(), peer.Identity{}, f, func(c peer.Code) { t.Errorf("answered %v", c) })
		if p.here.send(1, session.PublishOptions{}); p.here.outboxes.FindWaiting() != other {
			t.Error("the sender has not kept the message")
		}
	})
}

// If the node fails before the batch is durable, the publisher sends the message again as a new one.
func TestCleanSessionWaitsForAFailedBatch(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		expect := p.subscribeAll(t)
		p.here.replica.Fails.Store(true)
		<-p.here.send(1, session.PublishOptions{Inbound: storedID{}})
		expect()
		p.here.replica.Fails.Store(false)
		expect(1)
	})
}

// The new owner may have read the replica before the entry was in it. Later entries would then overtake it.
func TestOfferIsRepeatedIfItsSessionMovesBeforeItIsDurable(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.connectDurable("mover", p.there)
		resume := p.there.replica.Delay()
		done := p.here.send(1, session.PublishOptions{})
		p.connectDurable("mover", p.here)
		resume()
		must(t, errors.Join((<-done).Err, (<-p.here.send(2, session.PublishOptions{})).Err))
		p.here.expect("mover", 1, 2)
	})
}

// The metadata on the disk of a starting node still names it as the owner of a session that is being fetched from its replica.
func TestStartingNodeTakesNoOffers(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.connectDurable("mover", p.there)
		p.there.links.isStarting.Store(true)
		must(t, (<-p.here.send(1, session.PublishOptions{})).Err)
		p.connectDurable("mover", p.here)
		must(t, (<-p.here.send(2, session.PublishOptions{})).Err)
		time.Sleep(time.Second)
		p.here.expect("mover", 1, 2)
	})
}

// The former owner has the entry in its queue, and the sender in its outbox.
func TestRepeatedOfferIsLostOnceIfItsSessionEnds(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		id := clientID("mover")
		p.connectDurable("mover", p.there)
		resume := p.there.replica.Delay()
		done := p.here.send(1, session.PublishOptions{})
		for _, w := range []*world{p.here, p.there} {
			w.putDurable("mover", state.Session{Owner: self}) // the new owner has not opened the queue
		}
		resume()
		must(t, (<-done).Err)
		for _, w := range []*world{p.here, p.there} {
			w.putDurable("mover", state.Session{Owner: self, CleanStartStamp: 5, Stamp: state.Stamp{Time: 5}})
		}
		p.there.cfg.Queues.Delete(id)
		p.here.expect("mover")
		if here, there := p.here.countLosses(), p.there.countLosses(); here+there != 1 {
			t.Errorf("the sender has counted %d losses, and the former owner %d", here, there)
		}
	})
}
