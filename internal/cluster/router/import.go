package router

import (
	"bytes"
	"cmp"
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// expiryTolerance is the difference up to which two expiry times are equal. Brokers export the
// remaining time in whole seconds.
const expiryTolerance = 5 * time.Second

// ImportRetained stores a retained message of another broker without routing it. It does not
// replace a message that a client of this cluster has retained. With try it only returns the
// outcome. The caller must not use m afterwards.
func (r *Router) ImportRetained(ctx context.Context, m *message.Message, try bool) (message.Import, error) {
	m = r.withDefaultExpiry(m, r.cfg.Settings().RetainedExpiry)
	m.Retain = true
	m.MarkImported()
	outcome := message.ImportCreated
	var retained *message.Packed
	r.Retained(m.Mountpoint, m.Topic, func(p *message.Packed) { retained = p })
	if retained != nil {
		old, err := retained.Unpack()
		if err != nil {
			return 0, err
		}
		outcome = compareImport(old, m)
	}
	if outcome == message.ImportKept || outcome == message.ImportUnchanged {
		return outcome, nil
	}
	reserved, err := r.retain.reserveRoom(m)
	if err != nil {
		r.counters.retainTooLarge.Inc()
		return 0, err
	}
	if try {
		r.retain.releaseRoom(reserved)
		return outcome, nil
	}
	stored := make(chan error, 1)
	r.retain.enqueueValue(m, reserved, meta.Options{}, func(err error) { stored <- err })
	select {
	case err := <-stored:
		return outcome, err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// compareImport returns the outcome of importing m while old is retained.
func compareImport(old, m *message.Message) message.Import {
	apart := time.Duration(old.Expires-m.Expires) * time.Millisecond
	same := bytes.Equal(old.Payload, m.Payload) && (old.Expires == 0) == (m.Expires == 0) && apart.Abs() <= expiryTolerance &&
		reflect.DeepEqual(old.Properties, m.Properties)
	switch {
	case same:
		return message.ImportUnchanged
	case old.IsImported():
		return message.ImportUpdated
	}
	return message.ImportKept
}

// OpenImport begins to import the messages that another broker has queued for an imported session of this node.
func (r *Router) OpenImport(id message.SessionID) (*queue.Import, error) {
	if err := r.checkImport(id); err != nil {
		return nil, err
	}
	return r.cfg.Queues.OpenImport(id)
}

// checkImport returns an error unless this node is certain to have all packet identifiers of earlier imports. The netsplit settings
// do not apply, because the messages can wait in the other broker.
func (r *Router) checkImport(id message.SessionID) error {
	s, ok := r.cfg.Metadata.Session(id)
	switch {
	case !r.quorum.Load() || !r.cfg.Cluster.AcceptsOffers():
		return session.ErrNotReady
	case !ok:
		return queue.ErrNoSession
	case s.User == nil || *s.User != *message.ImportUser():
		return queue.ErrImportEnded
	case s.Owner != r.cfg.Self || len(s.Sources) > 0:
		return queue.ErrMoving
	}
	return nil
}

// ImportPackets returns when the packets are durable, with the number of repeated messages among them. After an error, some
// of them may be stored, and none may be acknowledged.
func (r *Router) ImportPackets(ctx context.Context, im *queue.Import, packets []queue.ImportedPacket) (repeated int, err error) {
	if err := cmp.Or(r.checkImport(im.ID()), r.cfg.Txns.Admit()); err != nil {
		return 0, err
	}
	subs, jobs := r.Subscriptions(im.ID()), make([]*group.Arrival, len(packets))
	for i := range packets {
		if p := &packets[i]; p.Message != nil {
			p.Message.ID = r.cfg.NewID()
			p.Message = r.withDefaultExpiry(p.Message, r.cfg.Settings().MessageExpiry)
			jobs[i] = r.findImportedJob(subs, p.Message)
		}
	}
	err = r.cfg.Txns.DoAndWait(ctx, func(tx *txn.Tx) error {
		for i, p := range packets {
			isRepeated, err := r.importPacket(tx, im, p, jobs[i])
			if err != nil {
				return err
			}
			if isRepeated {
				repeated++
			}
		}
		return nil
	})
	return repeated, err
}

// importPacket adds a message and its packet identifier to the same transaction. job is nil unless the message belongs to a group.
func (r *Router) importPacket(tx *txn.Tx, im *queue.Import, p queue.ImportedPacket, job *group.Arrival) (isRepeated bool, err error) {
	if p.Message == nil {
		return false, im.Pubrel(tx, p.PacketID)
	}
	var placement queue.Placement
	if job == nil {
		placement, err = im.Publish(tx, p, nil)
	} else {
		placement, err = r.groups.ImportJob(tx, im, p, job)
	}
	return placement == queue.PlacedEarlier, err
}

// findImportedJob returns nil unless a shared subscription is the only one that matches. A PUBLISH does not name its subscription,
// so any other message stays with its client.
func (r *Router) findImportedJob(subs []message.Subscription, m *message.Message) *group.Arrival {
	matches := func(s message.Subscription) bool {
		_, filter, _ := topic.SplitShare(s.Filter)
		return topic.Match(filter, m.Topic)
	}
	i := slices.IndexFunc(subs, matches)
	if i < 0 || !topic.IsShared(subs[i].Filter) || slices.ContainsFunc(subs[i+1:], matches) {
		return nil
	}
	name, filter, _ := topic.SplitShare(subs[i].Filter)
	key := group.Key{Mountpoint: m.Mountpoint, Name: name, Filter: filter}
	members := r.FindRoster(key)
	if members == nil {
		return nil
	}
	return &group.Arrival{Key: key, Roster: members, Message: m, Policy: r.cfg.Settings().Policy, MustStore: true, IsImported: true}
}
