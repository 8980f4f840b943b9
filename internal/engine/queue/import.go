package queue

import (
	"context"
	"errors"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/engine/transfer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// ImportPart identifies the transfer of a queue from one source, and one part of that transfer.
type ImportPart = transfer.Pull

// ErrPartlyImported means that another transfer has stored the beginning of a part, but not all of it. The caller has to
// continue at ImportProgress.
var ErrPartlyImported = errors.New("another transfer has stored the beginning of the part")

// Import stores a part that HandOverPart returned on another node, and waits until it is on disk. The progress
// of the pull is in the same batch, so a part that is imported again is recognised and skipped. Until
// EndImport, imported messages are sent before those that are delivered on this node.
//
// If the store fails, the session is expected afterwards, and the caller has to open its queue again.
func (m *Manager) Import(ctx context.Context, id message.SessionID, part Part, pull ImportPart) error {
	q := m.Get(id)
	if q == nil {
		return ErrNoSession
	}
	if !q.stored {
		return fmt.Errorf("cannot import messages into session %s, because the session is not durable", id)
	}
	end, err := q.beginImport(ctx)
	if err != nil {
		return err
	}
	defer end()
	switch imported, err := m.readProgress(id, pull); {
	case err != nil:
		return err
	case imported > pull.From && imported < pull.Next:
		return ErrPartlyImported
	case imported > pull.From:
		return q.flush(ctx) // see ImportProgress
	}
	var refused error // by importPart, which has changed nothing then
	err = q.commitAndWait(context.WithoutCancel(ctx), func(b *msgstore.Batch) error {
		refused = q.importPart(b, part, pull)
		return refused
	})
	switch {
	case err == nil:
		q.wakeConsumer()
	case refused == nil:
		m.reloadQueue(id)
	}
	return err
}

// beginImport waits until no other part is being imported, because the progress of a batch that waits for the store cannot be
// read. It refuses a cancelled transfer, whose successor may have finished and deleted the progress.
func (q *Queue) beginImport(ctx context.Context) (end func(), err error) {
	q.lock()
	defer q.mu.Unlock()
	for q.backlog.importEnded != nil && ctx.Err() == nil {
		other := q.backlog.importEnded
		q.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
		}
		q.lock()
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	q.backlog.importEnded = make(chan struct{})
	return func() {
		q.lock()
		defer q.mu.Unlock()
		close(q.backlog.importEnded)
		q.backlog.importEnded = nil
	}, nil
}

// importPart passes a part to q.transfer, and applies the result to b and to memory. If it returns an error,
// it has changed no message. q.mu is held.
func (q *Queue) importPart(b *msgstore.Batch, part Part, pull ImportPart) error {
	if err := q.loadExtent(); err != nil {
		return err
	}
	if q.closed {
		return ErrNoSession
	}
	// After a wipe of the metadata, a node that had imported messages of this queue can become its source.
	if len(part.Unconfirmed) > 0 && q.transfer.Stage() == transfer.Settled {
		if err := q.recordLeftBehind(); err != nil {
			return err
		}
		q.addCorrections(b) // otherwise its keys would replace those that the import changes
	}
	withheld, err := q.readLists(q.transfer.SeqsToCompare(pull))
	if err != nil {
		return err
	}
	result, ok := q.transfer.Import(transfer.Part{
		Pull: pull, Messages: part.Entries, Unconfirmed: part.Unconfirmed, Keys: part.DedupKeys, Last: !part.More, Withheld: withheld,
	}, q.m.transferEnv())
	if !ok {
		return ErrNoSession
	}
	for _, seq := range result.Delete {
		q.deleteStored(seq)
		q.backlog.layoutVersion++
	}
	for _, seq := range result.DeleteWaiting {
		q.deleteStored(seq)
		q.backlog.uncountStored()
	}
	for _, at := range result.Enqueue {
		s := part.Entries[at.Index]
		if pull.SendAsNew {
			s.Entry = resetDelivery(s.Entry)
		}
		q.enqueueImported(b, s, at)
	}
	if len(result.Enqueue) < len(part.Entries) {
		b.KeepQueue(q.id) // see deleteCopied
	}
	for _, w := range result.Keys {
		q.writeKey(b, w)
	}
	if result.SaveUnconfirmed {
		q.saveUnconfirmed(b)
	}
	if result.AdoptInbound {
		q.adoptInbound(b, part.Inbound)
	}
	q.m.dedupForgotten.Add(result.Untracked)
	b.PutMeta(pull.ProgressKey(q.id), pull.EncodeProgress())
	return nil
}

// enqueueImported adds an imported message to b and, unless it is withheld, to the backlog. q.mu is held.
func (q *Queue) enqueueImported(b *msgstore.Batch, s Stored, at transfer.Placement) {
	q.groups.addWaiting(s.Entry.Group, s.Entry.Filter)
	b.Enqueue(q.id, at.Seq, s.Message, s.Entry)
	q.expiries.add(at.Seq, s.Message)
	if s.Entry.PacketID != 0 {
		q.inflight.reserveID(s.Entry.PacketID)
	}
	if !at.Withheld {
		q.backlog.insertStored(at.Seq)
	}
}

// adoptInbound takes over the packet identifiers of the QoS 2 messages that the client was publishing on
// the previous owner. q.mu is held.
func (q *Queue) adoptInbound(b *msgstore.Batch, ids map[uint16]msgstore.Inbound) {
	if q.opts.Mode != Exclusive {
		q.m.inboundForgotten.Add(len(ids)) // see joinSession
		return
	}
	for pid, in := range ids {
		in.HasDestinationList = false // the destination list is on the node that routed the message
		b.PutInbound(q.id, pid, in)
		q.inbound.restoreID(pid, in)
	}
}

// prepareReturn prepares the import for a session that has messages from its previous stay on this node.
func (q *Queue) prepareReturn() error {
	q.lock()
	if q.transfer.Stage() != transfer.Importing || !q.stored {
		q.mu.Unlock()
		return nil
	}
	err := q.loadExtent()
	hasMessages := q.backlog.onDisk+q.transfer.CountWithheld() > 0
	if err == nil && hasMessages {
		q.transfer.Return()
		err = q.recordLeftBehind()
	}
	q.mu.Unlock()
	if err != nil || !hasMessages {
		return err
	}
	return q.flush(context.Background()) // recordLeftBehind is not repeated after a crash
}

// recordLeftBehind passes the messages from the session's previous stay to q.transfer. q.mu is held.
func (q *Queue) recordLeftBehind() error {
	env := q.m.transferEnv()
	return q.eachStored(0, func(s Stored) bool {
		w, untracked := q.transfer.RecordLeftBehind(s, env)
		q.writeKeyLater(w)
		if untracked {
			q.m.dedupForgotten.Inc()
		}
		return true
	})
}

// DeliverWithheld adds the withheld messages of a source to the backlog if deleted returns true, which means that
// the source has deleted the messages that it handed over or is no longer a source. The node transfer.AnySource
// stands for all sources together.
func (m *Manager) DeliverWithheld(id message.SessionID, deleted func(source message.NodeID, epoch message.Epoch) bool) error {
	q := m.Get(id)
	if q == nil || !q.stored {
		return nil
	}
	var err error
	var released []uint64
	q.commit(func(b *msgstore.Batch) func(error) {
		if err = q.loadExtent(); err != nil || q.closed {
			return nil
		}
		if deleted(transfer.AnySource, message.Epoch{}) && (m.cfg.AwaitsRepeats == nil || !m.cfg.AwaitsRepeats(id)) {
			q.transfer.EndSources(m.transferEnv())
		}
		var save bool
		if released, save = q.transfer.Confirm(deleted); save {
			q.saveUnconfirmed(b)
		}
		for _, seq := range released {
			q.backlog.insertStored(seq)
		}
		return nil // after a crash the source is asked again
	})
	if len(released) > 0 {
		q.wakeConsumer()
	}
	return err
}

// EndImport ends the import for a client that is offline: every source has handed over its messages, or
// is no longer waited for. Messages of the client's shared groups go to other members.
func (m *Manager) EndImport(id message.SessionID) {
	q := m.Get(id)
	if q == nil {
		return
	}
	q.lock()
	q.transfer.EndImport()
	q.mu.Unlock()
	q.redispatchOffline()
}

// ImportProgress returns the progress of a pull: Next of the last stored part, or 0. It waits until that part is on the
// disk, because the batch of another transfer can be read before, and the caller confirms the part to its source.
func (m *Manager) ImportProgress(id message.SessionID, pull ImportPart) (uint64, error) {
	next, err := m.readProgress(id, pull)
	if err != nil || next == 0 {
		return 0, err
	}
	return next, m.cfg.Store.CommitAndWait(context.Background(), m.cfg.Store.NewBatch())
}

func (m *Manager) readProgress(id message.SessionID, pull ImportPart) (uint64, error) {
	if m.cfg.Store == nil {
		return 0, nil
	}
	value, err := m.cfg.Store.Meta(pull.ProgressKey(id))
	if err != nil {
		return 0, fmt.Errorf("could not read how much of session %s has already moved to this node: %w", id, err)
	}
	return pull.DecodeProgress(value), nil
}

// DeleteImportProgress deletes the progress of a pull whose source has confirmed its deletion. A record that
// remains does no harm.
func (m *Manager) DeleteImportProgress(id message.SessionID, pull ImportPart) {
	if at, err := m.readProgress(id, pull); err != nil || at == 0 {
		return
	}
	b := m.cfg.Store.NewBatch()
	b.PutMeta(pull.ProgressKey(id), nil)
	m.cfg.Store.Commit(b, m.logCommit)
}
