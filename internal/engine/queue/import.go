package queue

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// handover is the part of a queue that matters while it moves between nodes. Guarded by Queue.mu.
type handover struct {
	stage handoverStage
	// hadConnection: a client has connected since the queue was opened, so inbound packet
	// identifiers of former owners are stale.
	hadConnection bool
	// importedIDs are the dedup keys of the QoS 2 messages imported so far, while the session has several
	// sources: two of them may have the same message.
	importedIDs map[msgstore.DedupKey]struct{}
	// unconfirmed are imported messages that their source may send to another owner, too. The store has a
	// record of them, if there are any.
	unconfirmed []*unconfirmedImport
}

// handoverStage is the place of a queue on its way between nodes.
type handoverStage byte

const (
	stageNormal    handoverStage = iota
	stageImporting               // messages of the sources are still to come, so messages delivered here have to wait
	stageDraining                // the new owner of the session is fetching the queue
)

// ImportPart identifies a pull, which is the transfer of a queue from one source, and a part of
// it.
type ImportPart struct {
	Source message.NodeID
	Epoch  message.Epoch
	// Since is the index at which this node became the owner. Messages pulled during an
	// earlier ownership have moved on with the session, so such a pull does not count.
	Since uint64
	// From is the first sequence number of the part at the source, Next that of the
	// following part.
	From, Next uint64
	// SeveralSources: the session has several sources. One of them may have imported messages from
	// another one that has not received the confirmation, so both hand them over.
	SeveralSources bool
	// First: the part is the first of a pull. If the session has several sources, another
	// one may have fetched the same part.
	First bool
	// Inbound: the source was the owner directly before this node, so its inbound packet
	// identifiers are the current ones.
	Inbound bool
	// SendAsNew: the client has discarded its state since. Messages that were in flight with
	// the source are sent as new, even if the client had received them.
	SendAsNew bool
}

// metaKey returns the key of the mark in the store. There is one mark for each source and
// session; a new ownership, there or here, begins a new pull under the same key.
func (k ImportPart) metaKey(id message.SessionID) string {
	return fmt.Sprintf("import/%s/%s", k.Source, id.Key())
}

// metaPrefix returns the start of the mark's stored value, which identifies the pull.
func (k ImportPart) metaPrefix() []byte {
	return fmt.Appendf(nil, "%s.%d.%d/%d/", k.Epoch.Cluster, k.Epoch.Generation, k.Epoch.Index, k.Since)
}

// Import stores a part that HandOverPart returned on another node, and waits until all is on disk. The
// mark is in the same batch, so a part that is imported again is recognised and skipped. Until
// EndImport, imported messages are sent before those that are delivered here (see sequence).
func (m *Manager) Import(ctx context.Context, id message.SessionID, h Part, mark ImportPart) error {
	q := m.Get(id)
	if q == nil {
		return ErrNoSession
	}
	if !q.stored {
		return fmt.Errorf("importing into %s: the session is not durable", id)
	}
	if imported, err := m.ImportProgress(id, mark); err != nil || imported > mark.From {
		return err
	}
	err := q.commitAndWait(ctx, func(b *msgstore.Batch) error { return q.importPart(b, h, mark) })
	if err == nil {
		q.wakeConsumer()
	}
	return err
}

// importPart adds the messages, keys and identifiers of a part to b and to memory. After an error b
// contains only complete changes. q.mu is held.
func (q *Queue) importPart(b *msgstore.Batch, h Part, mark ImportPart) error {
	if err := q.loadExtent(); err != nil {
		return err
	}
	if q.closed || q.handover.stage == stageDraining { // HandOverPart would delete messages that the next owner has not fetched
		return ErrNoSession
	}
	if err := q.dropDuplicates(b, h, mark); err != nil {
		return err
	}
	q.importMessages(b, h, mark)
	keepUntil := q.m.keepUntil()
	if mark.SeveralSources {
		keepUntil = untilImported
	}
	q.importDedup(b, h.DedupKeys, !h.More, keepUntil)
	switch isStale := mark.SendAsNew || q.handover.hadConnection; { // the client may have used the identifiers for other messages since
	case !mark.Inbound || isStale:
	case q.opts.Mode != Exclusive:
		q.m.inboundForgotten.Add(len(h.Inbound)) // see joinSession
	default:
		for pid, in := range h.Inbound {
			in.HasDestinationList = false // its destination list is on the node that routed it
			b.PutInbound(q.id, pid, in)
			q.inbound.restoreID(pid, in)
		}
	}
	b.PutMeta(mark.metaKey(q.id), binary.BigEndian.AppendUint64(mark.metaPrefix(), mark.Next))
	return nil
}

// importMessages adds the messages of a part, except for those that the session has already. q.mu is
// held.
func (q *Queue) importMessages(b *msgstore.Batch, h Part, mark ImportPart) {
	var unconfirmed, unconfirmedAtSource []uint64
	var keepUntil uint32 // 0 unless another source may have fetched the same message
	if mark.SeveralSources && mark.First {
		keepUntil = untilImported
	}
	for _, s := range h.Entries {
		if mark.SendAsNew {
			s.Entry = resetDelivery(s.Entry)
		}
		if (mark.SeveralSources || q.handover.importedIDs != nil) && q.recordImported(s) || !q.acceptImport(b, s, keepUntil) {
			continue
		}
		q.groups.addWaiting(s.Entry.Group, s.Entry.Filter)
		seq := q.sequence.assignImport(s.Seq, q.handover.stage == stageImporting)
		b.Enqueue(q.id, seq, s.Message, s.Entry)
		if s.Entry.PacketID != 0 {
			q.inflight.reserveID(s.Entry.PacketID)
		}
		switch {
		case slices.Contains(h.Unconfirmed, s.Seq):
			unconfirmedAtSource = append(unconfirmedAtSource, seq)
		case s.Entry.QoS == 2 && s.Entry.State != msgstore.Released:
			unconfirmed = append(unconfirmed, seq)
		default:
			q.backlog.insertStored(seq)
		}
	}
	q.addUnconfirmed(b, mark, unconfirmed, unconfirmedAtSource)
}

// recordImported records a QoS 2 message of a source, and reports whether another source has
// handed over the same one. q.mu is held.
func (q *Queue) recordImported(s Stored) bool {
	if s.Entry.QoS < 2 {
		return false
	}
	if q.handover.importedIDs == nil {
		q.handover.importedIDs = map[msgstore.DedupKey]struct{}{}
	}
	key := dedupRecord(s)
	_, before := q.handover.importedIDs[key]
	if !before && len(q.handover.importedIDs) >= maxImportedIDs {
		q.m.dedupForgotten.Inc()
		return false
	}
	q.handover.importedIDs[key] = struct{}{}
	return before
}

// maxImportedIDs bounds handover.importedIDs: about 10 MB for a session that is moving.
const maxImportedIDs = 100_000

// reserveBetween reserves sequence numbers after the messages of the session's previous stay
// here. Messages that other nodes received since then get these numbers, before those that
// are delivered from now on.
func (q *Queue) reserveBetween() error {
	if q.handover.stage != stageImporting || !q.stored {
		return nil
	}
	q.mu.Lock()
	err := q.loadExtent()
	hasMessages := q.backlog.onDisk+q.countWithheld() > 0
	if err == nil && hasMessages {
		err = q.recordLeftBehind()
	}
	if hasMessages && q.sequence.next > ownBase {
		q.sequence.reserveBetween()
	}
	q.mu.Unlock()
	if err != nil || !hasMessages {
		return err
	}
	return q.flush(context.Background()) // recordLeftBehind is not repeated after a crash
}

// recordLeftBehind records the QoS 2 messages of the session's previous stay here. Another
// node may have imported the first part of them without confirming it to this one, and may
// hand them over to a later owner. q.mu is held.
func (q *Queue) recordLeftBehind() error {
	q.handover.importedIDs = nil // messages that are not here any more were fetched by other nodes
	recorded := 0
	return q.eachStored(0, func(s Stored) bool {
		if q.recordImported(s); s.Entry.QoS == 2 && !s.Message.ID.IsZero() && recorded < PartSize {
			recorded++
			q.recordKeyLater(s.Message.ID, dedupRecord(s).Mark, untilImported)
		}
		return true
	})
}

// ImportProgress returns the progress of the pull from mark.Source and mark.Epoch: Next of the
// last stored part, or 0.
func (m *Manager) ImportProgress(id message.SessionID, mark ImportPart) (uint64, error) {
	if m.cfg.Store == nil {
		return 0, nil
	}
	v, err := m.cfg.Store.Meta(mark.metaKey(id))
	if err != nil {
		return 0, fmt.Errorf("reading how far %s was imported: %w", id, err)
	}
	next, same := bytes.CutPrefix(v, mark.metaPrefix())
	if !same || len(next) != 8 {
		return 0, nil
	}
	return binary.BigEndian.Uint64(next), nil
}

// DeleteImportProgress deletes the mark of a source that has confirmed its deletion. A mark that
// remains does no harm.
func (m *Manager) DeleteImportProgress(id message.SessionID, mark ImportPart) {
	if at, err := m.ImportProgress(id, mark); err != nil || at == 0 {
		return
	}
	b := m.cfg.Store.NewBatch()
	b.PutMeta(mark.metaKey(id), nil)
	m.cfg.Store.Commit(b, m.logCommit)
}
