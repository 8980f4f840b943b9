package queue

import (
	"context"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// DeleteCopied deletes the messages that another node has fetched from the replica of this node's store: those that were
// queued up to a position. It withholds the QoS 2 messages that follow, which the other node may have read from a spool.
// See HandOverPart for isTheirs and for the state of the queue afterwards.
func (m *Manager) DeleteCopied(ctx context.Context, id message.SessionID, upTo msgstore.Position, isTheirs func() bool) error {
	q, err := m.findForHandOver(id)
	if q == nil {
		return err
	}
	return q.deleteCopied(ctx, upTo, isTheirs)
}

// deleteCopied implements DeleteCopied. It keeps all messages if an import has since dropped a message as a duplicate of
// one of them, because that one is the only copy then.
func (q *Queue) deleteCopied(ctx context.Context, upTo msgstore.Position, isTheirs func() bool) error {
	if upTo == 0 || !q.stored {
		return nil
	}
	if err := q.beginDrain(isTheirs); err != nil {
		return err
	}
	if err := q.flush(ctx); err != nil {
		return err
	}
	if on, err := q.m.cfg.Store.Queue(q.id); err != nil || on.KeptAt > upTo {
		return err
	}
	err := q.m.readPages(q.id, 0, func(page []Stored) (more bool, err error) {
		return true, q.commitAndWait(ctx, func(b *msgstore.Batch) error { return q.deleteCopiedPage(b, page, upTo, isTheirs) })
	})
	if err == nil {
		err = q.commitAndWait(ctx, func(b *msgstore.Batch) error { return q.withholdUncopied(b, isTheirs) })
	}
	if err != nil {
		q.lock()
		q.hasUnsavedKeys = true
		q.mu.Unlock()
		return fmt.Errorf("could not delete the messages of session %s that were fetched from the second copy: %w", q.id, err)
	}
	return nil
}

// deleteCopiedPage adds the deletions for one page to b. q.mu is held.
func (q *Queue) deleteCopiedPage(b *msgstore.Batch, page []Stored, upTo msgstore.Position, isTheirs func() bool) error {
	if err := q.loadExtent(); err != nil {
		return err
	}
	if q.closed || !isTheirs() {
		return ErrNotOwner
	}
	env := q.m.transferEnv()
	for _, s := range page {
		if s.Position <= upTo && !q.backlog.isDeleted(s.Seq) {
			q.deleteStored(s.Seq)
			q.forgetHandedOver(b, s, env)
			q.addRelease(b, s)
		}
	}
	if q.transfer.HasUnconfirmed() {
		q.saveUnconfirmed(b)
	}
	q.rewriteUnsavedKeys(b)
	return nil
}

// withholdUncopied withholds the messages that deleteCopied has left. Only the first ones can have been unanswered when the
// replica ended, so one part is enough. q.mu is held.
func (q *Queue) withholdUncopied(b *msgstore.Batch, isTheirs func() bool) error {
	if err := q.loadExtent(); err != nil {
		return err
	}
	if q.closed || !isTheirs() {
		return ErrNotOwner
	}
	var first []Stored
	err := q.eachStored(0, func(s Stored) bool {
		if !q.backlog.isDeleted(s.Seq) {
			s.Message = &message.Message{ID: s.Message.ID} // frees the payload
			first = append(first, s)
		}
		return len(first) < PartSize
	})
	if err != nil {
		return err
	}
	withheld := q.transfer.Withhold(first)
	for _, s := range withheld {
		if !q.removeInFlight(s) {
			q.backlog.uncountStored()
		}
	}
	if len(withheld) > 0 {
		q.saveUnconfirmed(b)
	}
	return nil
}

// prepareCopiedReturn is deleteCopied for a session that returns to this node. The position does not apply to the messages
// of the new stay, so later calls of deleteCopied with it change nothing.
func (q *Queue) prepareCopiedReturn(upTo msgstore.Position) error {
	if upTo == 0 {
		return nil
	}
	ctx := context.Background()
	if err := q.deleteCopied(ctx, upTo, func() bool { return true }); err != nil {
		return err
	}
	return q.commitAndWait(ctx, func(b *msgstore.Batch) error {
		if q.closed {
			return ErrNotOwner
		}
		b.KeepQueue(q.id)
		return nil
	})
}
