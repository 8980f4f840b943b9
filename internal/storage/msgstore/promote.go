package msgstore

import (
	"github.com/mqadmin/mqadmin/internal/storage/young"
)

// To promote a young item or record is to give it keys in Pebble, after which it needs neither memory nor the journal. The window is the
// number of bytes of the journal for which something may stay young; see Store.window. It bounds the memory of the young parts, and the
// part of the journal that a start has to replay.
//
// For example, with a window of 32 MiB, a pass begins after every 8 MiB of writes. It promotes everything that is more than 24 MiB old.
// It works in steps that follow the ordinary writes, so that no commit waits for a whole pass. At its end, it records the oldest write
// that is still needed.

const (
	// promotionStep is the size of the keys of one step. A step after a large write is larger, so that the pass keeps up.
	promotionStep = 2 << 20
	// bytesPerYoung is the part of the window that allows one young queue, item or record. It is a few times their memory.
	bytesPerYoung = 512
	// itemOverhead is about what an item takes in the journal besides its message.
	itemOverhead = 192
)

// promotion is the progress of the present pass, or describes the last one.
type promotion struct {
	// queues are the numbers of those that the present pass has not finished. No pass runs while there are none.
	queues []uint64
	// below is the number of the first write that the pass leaves young.
	below uint64
	// beganAt is the number of the write before which the last pass has begun.
	beganAt uint64
}

// isBacklog reports whether a queue is so long that its next message will outlive the window.
func (p *journalPath) isBacklog(count, bytes uint64) bool {
	return bytes+count*itemOverhead >= p.in.s.window()/4*3
}

// isHuge reports whether a message is so large that the copies of a promotion would take too much memory.
func (p *journalPath) isHuge(size int) bool { return uint64(size) >= p.in.s.window()/4 }

// promoteOld follows a write of some size.
func (p *journalPath) promoteOld(written int) {
	pass, window := &p.promotion, p.in.s.window()
	switch {
	case len(pass.queues) > 0:
	case uint64(p.view.young.Len()) > window/bytesPerYoung:
		p.beginPass(p.next)
	case p.next-pass.beganAt >= window/4:
		p.beginPass(p.next - min(p.next, window/4*3))
	default:
		return
	}
	if p.promoteStep(promotionStep + 2*written); len(pass.queues) == 0 {
		p.advanceStart()
	}
}

// promoteBelow runs a whole pass at once.
func (p *journalPath) promoteBelow(number uint64) {
	p.beginPass(number)
	p.finishPass()
}

func (p *journalPath) finishPass() {
	for len(p.promotion.queues) > 0 && p.db.Err() == nil {
		p.promoteStep(maxWriteBytes)
	}
}

// promoteBeforeHuge empties the young part of the queues that a batch gives huge messages, so that those get keys at once.
func (p *journalPath) promoteBeforeHuge(b *Batch) {
	if !p.isHuge(int(b.bytes)) {
		return
	}
	running := p.promotion
	defer func() { p.promotion = running }()
	p.promotion = promotion{below: p.next}
	for i := range b.ops {
		o := &b.ops[i]
		if o.msg == nil || !p.isHuge(len(o.msg.Payload)) {
			continue
		}
		if h, _ := p.in.header(o.sid, false); h != nil { // the batch meets the same error
			p.promotion.queues = append(p.promotion.queues, h.queue)
			p.finishPass()
		}
	}
}

func (p *journalPath) beginPass(below uint64) {
	p.promotion = promotion{below: below, beganAt: p.next}
	for q := range p.view.young.Queues() {
		if q.Oldest(below) < below {
			p.promotion.queues = append(p.promotion.queues, q.Number)
		}
	}
}

// advanceStart ends a pass.
func (p *journalPath) advanceStart() {
	p.view.mu.Lock()
	p.view.young.Prune()
	p.view.mu.Unlock()
	if start := p.view.young.Oldest(p.next); start > p.start.Load() {
		p.writeBuilt(start)
	}
}

// promoteStep makes one write whose keys have about some size. The write that was being built is complete.
func (p *journalPath) promoteStep(size int) {
	pass := &p.promotion
	for len(pass.queues) > 0 && p.Batch().Len() < size {
		isDone := true
		if q := p.view.young.Find(pass.queues[0]); q != nil { // otherwise its session has ended
			var err error
			if isDone, err = p.promoteQueue(q, size); err != nil { // the journal would grow for ever
				p.db.Fail(err)
				break
			}
		}
		if isDone {
			pass.queues = pass.queues[1:]
		}
	}
	p.in.finishBuild()
	p.writeBuilt(0)
}

// promoteQueue promotes the old part of a queue, or all of a backlog, until the keys have some size.
func (p *journalPath) promoteQueue(q *young.Queue, size int) (isDone bool, err error) {
	in, below := p.in, p.promotion.below
	h, err := in.header(q.Name, false)
	if err != nil {
		return false, err
	}
	if h == nil || h.queue != q.Number { // only a conversion or a repair removes a header without its queue
		p.operations.Drop(p.operations.AddQueue(q.Number, q.Name))
		return true, nil
	}
	boundary, isDone := q.FindBoundary(below), true
	if p.isBacklog(h.count+uint64(q.Len()), h.bytes+uint64(q.Bytes())) {
		boundary = q.Next()
	}
	for it := range q.Range(0, boundary, false) {
		if p.Batch().Len() >= size {
			boundary, isDone = it.Seq, false
			break
		}
		if err := p.promoteItem(h, it); err != nil {
			return false, err
		}
	}
	if boundary > h.next {
		h.next = boundary
		in.touch(h)
	}
	for _, r := range q.ListRecords(func(_ young.Kind, number uint64) bool { return number < below }) {
		in.key = appendRecordKey(in.key[:0], h.queue, r.RecordKey)
		p.Set(in.key, r.Value)
		if r.Kind == keyInbound && h.storedInbound != nil {
			h.storedInbound[uint16(r.Number)] = struct{}{}
		}
	}
	p.operations.Forget(p.refer(h), boundary, below)
	return isDone, nil
}

func (p *journalPath) promoteItem(h *cachedHeader, it *young.Item) error {
	in, size := p.in, it.Size()
	if it.IsShared() {
		known := in.bodies.counts[it.ID()]
		if known.refs == 0 {
			split, err := in.splitBody(it.Message())
			if err == nil {
				known, err = in.storeBody(it.ID(), split)
			}
			if err != nil {
				return err
			}
		}
		size = in.addReference(it.ID(), known, h.queue, it.Seq).size
	}
	in.val = appendItem(in.val[:0], it, size)
	in.insertRecord(h, it.Seq, size)
	return nil
}
