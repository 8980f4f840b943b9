package msgstore

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/storage/young"
)

// journalPath is the writePath of a store with a journal. It builds each write from two parts: operations on the young part of the
// queues, and Pebble keys for everything else. Building changes nothing. writeBuilt first appends the write to the journal, and only then
// applies both parts.
type journalPath struct {
	*journaled
	*pebbledb.Draft
	in         *instance
	operations *young.Builder
	view       view
	promotion  promotion
	// unsent has the writes of the present commit, for its Changes. Each slice begins with the byte journalKind, and has spare capacity for
	// the numbers at the end of Changes. A commit with a single write can thus be sent without a copy.
	unsent      [][]byte
	unsentBytes int
	// isFlushRequested: see writePath.requestFlush.
	isFlushRequested bool
}

// emptyChanges has the first byte of Changes, and room for their last ones. It never changes.
var emptyChanges = [1 + journalTrailer + changesTrailer]byte{journalKind}

func newJournalPath(in *instance, d *journaled) *journalPath {
	p := &journalPath{journaled: d, Draft: pebbledb.NewDraft(in.db), in: in}
	p.view.db, p.view.young = pebbledb.Direct{Reader: in.db}, young.NewState()
	p.operations = young.NewBuilder(p.view.young)
	return p
}

// openJournalPath restores the young part of all queues.
func (in *instance) openJournalPath(mark journalMark) (*journalPath, error) {
	d, err := openJournal(in.db, in.s.chooseSegmentBytes, mark)
	if err != nil {
		return nil, err
	}
	if err := in.applyTailFile(func(t Tail) error { return d.applyTail(t, mark) }); err != nil {
		return nil, err
	}
	p := newJournalPath(in, d)
	if err := d.replay(mark, func(w *young.Write) error { _, err := applyYoung(p.view.young, w); return err }); err != nil {
		return nil, err
	}
	if id, isMissing := p.view.young.FindMissingBody(); isMissing {
		return nil, fmt.Errorf("%w: the journal lacks message %s", pebbledb.ErrDamaged, id)
	}
	d.summary.progress = Progress{} // a store follows no log
	return p, nil
}

func applyYoung(state *young.State, w *young.Write) (dropped int, err error) {
	if dropped, err = state.Apply(w); err != nil {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return dropped, err
}

func (p *journalPath) reader() pebbledb.Reader { return &p.view }

// Discard implements records.
func (p *journalPath) Discard() {
	p.Draft.Discard()
	p.operations.Reset()
}

func (p *journalPath) write(bool) {
	before := p.next
	p.writeBuilt(0)
	if !p.isFlushRequested {
		p.promoteOld(int(p.next - before))
		return
	}
	p.isFlushRequested = false
	p.promoteBelow(p.next)
	p.journal.EndSegment() // nothing before the next write is needed
	p.advanceStart()
}

func (p *journalPath) flush() {
	p.writeBuilt(0)
	p.promoteBelow(p.next)
	p.advanceStart()
}

func (p *journalPath) requestFlush() { p.isFlushRequested = true }

// writeBuilt appends the write that has been built to the journal, and then applies it. start is its young.Write.Start. A failure
// shows in db.Err.
func (p *journalPath) writeBuilt(start uint64) {
	in := p.in
	defer in.finishWrite()
	defer p.Discard()
	if p.db.Err() != nil || p.operations.IsEmpty() && p.IsEmpty() && start == 0 {
		return
	}
	p.EndFinds()
	w := young.Write{Number: p.next, Position: uint64(in.position), Start: start}
	if !p.IsEmpty() {
		w.Keys = p.Batch().Repr()
	}
	w, framed := p.operations.Finish(w, emptyChanges[:1], emptyChanges[1:])
	if in.isCollecting {
		p.unsent, p.unsentBytes = append(p.unsent, framed[:1+len(w.Encoded)]), p.unsentBytes+len(w.Encoded)
	}
	p.appendRecord(summary{lineage: p.summary.lineage}, w.Encoded, w.End())
	in.countWrite(len(w.Encoded))
	in.isSynced = false
	if err := p.apply(&w); err != nil {
		p.db.Fail(err)
	}
	if p.journal.QueuedBytes() >= maxWriteBytes { // a long purge has no commit that would write them
		_ = p.journal.Write() // db.Err has the error
	}
}

// apply shows both parts of a write to the readers at the same moment, because a message may move from one to the other.
func (p *journalPath) apply(w *young.Write) error {
	p.db.MakeRoom(len(w.Keys))
	p.view.mu.Lock()
	defer p.view.mu.Unlock()
	if needsBatch(w) {
		if err := p.applyKeys(w, p.Batch()); err != nil {
			return err
		}
	}
	dropped, err := applyYoung(p.view.young, w)
	p.in.s.n.purged.Add(dropped)
	return err
}

func (p *journalPath) countUnsent() int { return p.unsentBytes }

func (p *journalPath) dropUnsent() {
	clear(p.unsent)
	p.unsent, p.unsentBytes = p.unsent[:0], 0
}

// endCommit copies nothing if the commit has one write, because writeBuilt has left room after it.
func (p *journalPath) endCommit(l Lineage, _ bool) ([]byte, error) {
	defer p.dropUnsent()
	p.appendRecord(summary{lineage: l, isComplete: true}, nil, p.next)
	changes := []byte{journalKind}
	if len(p.unsent) > 0 {
		changes = p.unsent[0]
	}
	changes = slices.Grow(changes, 1+p.unsentBytes+journalTrailer+changesTrailer-len(changes))
	for _, marked := range p.unsent[min(1, len(p.unsent)):] {
		changes = append(changes, marked[1:]...)
	}
	return appendNumbers(changes, p.next, uint64(l.Copied)), nil
}

// The remaining functions turn the operations of a batch into those of package young. All sequences of a queue from header.next on are
// young, and all below are in Pebble. So the committer can tell the two apart without looking at the young items.

// refer returns the name of a queue within the write that is being built.
func (p *journalPath) refer(h *cachedHeader) young.Ref {
	if h.ref == 0 {
		h.ref = p.operations.AddQueue(h.queue, h.sid)
		p.in.use(h)
	}
	return h.ref
}

// prefersKeys reports whether a message would be promoted anyway, so that it is cheaper to give it keys at once.
func (p *journalPath) prefersKeys(h *cachedHeader, m *message.Message) bool {
	if !p.isBacklog(h.count, h.bytes) && !p.isHuge(len(m.Payload)) {
		return false
	}
	q := p.view.young.Find(h.queue)
	return !h.hasNewItem && (q == nil || q.Len() == 0)
}

func (p *journalPath) enqueue(h *cachedHeader, o *op) {
	in, m := p.in, o.msg
	at := young.Place{Queue: p.refer(h), Seq: o.seq}
	if o.kind == opReinsert {
		at.Age = uint64(in.position - o.at)
	}
	h.hasNewItem, in.val = true, o.entry.appendBinary(in.val[:0])
	if limit := in.findEmbedLimit(o.entry); len(m.Payload) < limit || m.ID.IsZero() {
		if in.body = m.AppendBinary(in.body[:0]); len(in.body) < limit || m.ID.IsZero() {
			p.operations.Embed(at, in.val, in.body)
			return
		}
	}
	isNew := p.operations.Share(at, in.val, m)
	if isNew && cmp.Or(in.s.loaded.Find(m.ID), m) != m { // a reader may still hold a deleted message with this ID and another expiry
		in.s.loaded.Remove(m.ID)
	}
}

// isInboundStored reports whether Pebble has an inbound record. Most of them are deleted while they are young, and need no tombstone.
func (p *journalPath) isInboundStored(h *cachedHeader, packetID uint16) (bool, error) {
	if h.storedInbound == nil {
		stored, prefix := map[uint16]struct{}{}, appendQueueRange(nil, keyInbound, h.queue)
		err := each(p, prefix, after(prefix), func(key, _ []byte) (bool, error) {
			stored[uint16(keySeq(key))] = struct{}{}
			return true, nil
		})
		if err != nil {
			return false, err
		}
		h.storedInbound = stored
	}
	_, isStored := h.storedInbound[packetID]
	return isStored, nil
}
