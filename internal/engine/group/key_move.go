package group

import (
	"cmp"
	"context"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/jobkey"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/storage/storedjob"
)

// The records of keys have to outlive their node. They are sent in pages, and each page is the payload of an entry that looks like a dead
// letter, so that the outboxes and backups can carry it. The counters travel in the same way. The sender keeps its own records until they
// expire, so each key is always on at least one node. A record that arrives twice does no harm.

// encodeKeyPage returns the entry with some records of a generation.
func encodeKeyPage(k Key, g *generation, page []jobkey.Record) *msgstore.Stored {
	var payload []byte
	for _, r := range page {
		payload = r.AppendValue(fields.AppendNumbers(payload, r.Hash.High), g.closesAt)
	}
	job := msgstore.Job{Since: g.closesAt, Death: &msgstore.Death{Reason: storedjob.ReasonKeys}}
	return &msgstore.Stored{
		Message: &message.Message{Mountpoint: k.Mountpoint, Topic: storedjob.ReasonKeys, QoS: 1, Payload: payload},
		Entry:   msgstore.Entry{Group: k.Name, Filter: k.Filter, Job: job},
	}
}

func (p *partition) receiveKeyPage(tx *txn.Tx, page *msgstore.Stored) {
	p.updateMembers(tx, p.m.cfg.Cluster.FindRoster(p.key)) // for the window
	for r := (&fields.Reader{Rest: page.Message.Payload}); len(r.Rest) > 0; {
		if record := jobkey.ReadValue(r, r.Number(), page.Entry.Job.Since); r.Err == nil {
			p.storeKey(tx, record)
		}
	}
}

// EachKeyPage calls fn with the keys in a queue of a snapshot, as entries that a Restorer accepts. Most queues have none.
func EachKeyPage(sn NoteReader, name message.SessionID, fn func(*msgstore.Stored) error) error {
	k, g := parseGeneration(name, nil)
	if g == nil {
		return nil
	}
	return g.eachPage(sn, func(page []jobkey.Record) error { return fn(encodeKeyPage(k, g, page)) })
}

// moveKeys calls put in a transaction with each page of the selected generations, and after outside of it. Those generations get no
// further records. finish is called in a transaction for each one that is complete.
func (m *Manager) moveKeys(
	ctx context.Context, isSelected func(*generation) bool, put func(*txn.Tx, *msgstore.Stored), after func(context.Context) error, finish func(*generation),
) error {
	type selected struct {
		key Key
		*generation
	}
	var list []selected
	m.visit(func(p *partition, _ *txn.Tx) {
		for _, g := range p.keys.generations {
			if isSelected(g) {
				g.room, list = 0, append(list, selected{p.key, g})
			}
		}
	})
	if len(list) == 0 {
		return nil
	}
	err := m.cfg.Txns.Flush(ctx)
	for i := 0; i < len(list) && err == nil; i++ {
		g := list[i]
		err = g.eachPage(g.store, func(page []jobkey.Record) error {
			m.cfg.Txns.Do(func(tx *txn.Tx) { put(tx, encodeKeyPage(g.key, g.generation, page)) })
			return cmp.Or(after(ctx), ctx.Err())
		})
		if err == nil {
			m.cfg.Txns.Do(func(*txn.Tx) { finish(g.generation) })
		}
	}
	return err
}

// passOnKeys sends the records that a node does not have from this one yet.
func (m *Manager) passOnKeys(ctx context.Context, to message.NodeID) error {
	send := func(tx *txn.Tx, page *msgstore.Stored) {
		page.Entry.Job.DispatchID = tx.NewID()
		m.cfg.Outboxes.Add(tx, outbox.Target{Kind: outbox.ToGroups, Node: to}, &disklist.Item{Stored: *page, IsStored: true}, 1)
	}
	return m.moveKeys(ctx, func(g *generation) bool { return g.node == 0 && g.passedTo != to }, send, m.cfg.Outboxes.FlushAll,
		func(g *generation) { g.passedTo = to })
}

// inheritKeys copies the records from the adopted replica of a removed node.
func (m *Manager) inheritKeys(ctx context.Context, node message.NodeID, after func(context.Context) error) error {
	receive := func(tx *txn.Tx, page *msgstore.Stored) { m.findPartition(keyOf(page)).receiveKeyPage(tx, page) }
	return m.moveKeys(ctx, func(g *generation) bool { return g.node == node && g.passedTo == 0 }, receive, after,
		func(g *generation) { g.passedTo = m.cfg.Self })
}
