package group

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file copies the messages of a history to another group.

var errLeaving = errors.New("the node is leaving the cluster; repeat the command when it has left")

// RefuseCopies lets no copy begin on this node until resume is called. It fails while one is running. A node that left during a copy
// would take along the record of what it has added, and would make room for any number of jobs by passing them on.
func (m *Manager) RefuseCopies() (resume func(), ok bool) {
	return m.copying.Unlock, m.copying.TryLock()
}

// CopyHistory implements groupinfo.Histories.
func (m *Manager) CopyHistory(ctx context.Context, c groupinfo.Copy) (groupinfo.CopyCounts, error) {
	if c.From.Mountpoint != c.To.Mountpoint || m.findDeclaration(c.To).IsHistory() {
		return groupinfo.CopyCounts{}, errors.New("messages can be copied only to a group in the same mountpoint that is not a history")
	}
	if !m.copying.TryRLock() {
		return groupinfo.CopyCounts{}, errLeaving
	}
	defer m.copying.RUnlock()
	r, err := m.openCopySource(c)
	if err != nil {
		return groupinfo.CopyCounts{}, err
	}
	cp := copier{m: m, Copy: c, countYield: sync.OnceFunc(func() { m.yields.Count(metrics.DisorderOperator) })}
	cp.name, cp.begunAt = nameCopy(c), ticket.Time(m.cfg.Txns.Clock().Wall().UnixMicro())
	for _, record := range c.Earlier {
		cp.earlier.read(&fields.Reader{Rest: record})
	}
	cp.counts.Total, cp.counts.Left = r.countLeft(), r.countLeft()
	c.OnProgress(cp.counts)
	for err == nil && cp.counts.Left > 0 {
		entries, readErr := r.readNext()
		entries, err = cp.addAll(ctx, slices.DeleteFunc(entries, cp.omit), r.countLeft())
		err = cmp.Or(err, ctx.Err(), readErr)
		cp.counts.Left, cp.counts.Missed = r.countLeft()+len(entries), r.countMissed()
		c.OnProgress(cp.counts)
	}
	if err == nil && !c.IsDryRun {
		m.cfg.Txns.Do(func(tx *txn.Tx) { m.endCopy(tx, cp.name) })
	}
	return cp.counts, err
}

// copySource has the methods of historyReader that a copy needs.
type copySource interface {
	readNext() ([]historyEntry, error)
	countLeft() int
	countMissed() int
}

func (m *Manager) openCopySource(c groupinfo.Copy) (copySource, error) {
	if c.Parts != nil {
		return openParts(c.Parts)
	}
	return m.openHistory(c.From, c.Period, "")
}

// copier adds the messages of a Copy to their group.
type copier struct {
	groupinfo.Copy
	m          *Manager
	counts     groupinfo.CopyCounts
	countYield func()
	// name is that of the copyRecord, and begunAt is msgstore.Job.CopiedAt.
	name    message.SessionID
	begunAt ticket.Time
	earlier copyRecord
}

// omit reports whether a message is not copied, and counts it if it was selected.
func (c *copier) omit(e historyEntry) bool {
	switch {
	case c.Topic != "" && !topic.Match(c.Topic, e.Message.Topic):
	case c.earlier.added[e.segmentID].Has(ticket.Time(e.Seq)):
		c.counts.CopiedBefore++
	case !topic.Match(c.To.Filter, e.Message.Topic): // see Move
		c.counts.Skipped++
	case e.Message.Expired(c.m.cfg.Txns.Clock().Millis()):
		c.counts.Expired++
	default:
		return false
	}
	return true
}

// addAll returns when the jobs are on disk. After an error it returns those that were not added. unread is the number of messages
// that follow the entries.
func (c *copier) addAll(ctx context.Context, entries []historyEntry, unread int) (left []historyEntry, err error) {
	if c.IsDryRun || len(entries) == 0 {
		c.counts.Copied += len(entries)
		return nil, nil
	}
	for err == nil && len(entries) > 0 {
		before := len(entries)
		c.m.cfg.Txns.Do(func(tx *txn.Tx) {
			var rest []historyEntry
			rest, err = c.addWhileRoom(tx, entries)
			if added := entries[:len(entries)-len(rest)]; len(added) > 0 {
				c.m.recordCopied(tx, c.name, added)
			}
			entries = rest
		})
		if errors.Is(err, errNoRoomYet) {
			c.counts.Left = unread + len(entries)
			err = c.awaitRoom(ctx, before-len(entries))
		}
	}
	return entries, cmp.Or(err, c.m.cfg.Txns.Flush(ctx))
}

// awaitRoom pauses once, and reports the progress. It first flushes the jobs that were just added, because the last report is the result
// if this node fails. It also reports unchanged counts, because the receiver drops reports that follow each other too closely.
func (c *copier) awaitRoom(ctx context.Context, added int) error {
	cadence.Pause(ctx, movePoll)
	if added > 0 {
		if err := c.m.cfg.Txns.Flush(ctx); err != nil {
			return err
		}
	}
	c.OnProgress(c.counts)
	return ctx.Err()
}

func (c *copier) addWhileRoom(tx *txn.Tx, entries []historyEntry) (left []historyEntry, err error) {
	p := c.m.findPartition(c.To)
	for i, e := range entries {
		if err := p.checkRoomForCopy(tx); err != nil {
			return entries[i:], err
		}
		job := p.newJob(tx, e.Entry.Job.Policy)
		job.IsCopy, job.CopiedAt = true, c.begunAt
		setReceived(&job, e.Entry.Job.FirstReceived())
		if p.isByTopic(&job) {
			c.countYield()
		}
		p.count(tx).Accepted++
		c.m.cfg.Queues.CountJobIn()
		p.addStored(tx, classNew, &msgstore.Stored{Message: e.Message, Entry: msgstore.Entry{Group: c.To.Name, Filter: c.To.Filter, Job: job}})
		c.counts.Copied++
	}
	return nil, nil
}

// checkRoomForCopy leaves half of the limits to the publishers, which a copy would otherwise keep waiting or have refused.
func (p *partition) checkRoomForCopy(tx *txn.Tx) error {
	if err := p.checkTransfer(tx, true); err != nil {
		return err
	}
	switch load := p.measure((*segment).isLimited); {
	case !p.isFull(2*load.count, 2*load.bytes):
		return nil
	case p.pool.Online > 0 && !p.isPaused():
		return errNoRoomYet
	}
	return groupinfo.ErrHalfFull
}

// A group that keeps the order of its topics needs its copies in the order of the history, which has parts on all nodes. Each node
// therefore sends its part to one node, which merges them. A part is a series of pages. A page has its length, the numbers of messages
// that follow it and that were missed, and its messages. The first page has no messages, and nothing follows the last one.

// SendHistory implements groupinfo.Histories.
func (m *Manager) SendHistory(ctx context.Context, c groupinfo.Copy, to io.Writer) error {
	if !m.copying.TryRLock() {
		return errLeaving
	}
	defer m.copying.RUnlock()
	r, err := m.openHistory(c.From, c.Period, "")
	if err != nil {
		return err
	}
	err = writePage(to, r, nil)
	for err == nil && r.countLeft() > 0 {
		entries, readErr := r.readNext()
		entries = slices.DeleteFunc(entries, func(e historyEntry) bool { return c.Topic != "" && !topic.Match(c.Topic, e.Message.Topic) })
		err = cmp.Or(writePage(to, r, entries), readErr, ctx.Err())
	}
	return err
}

func writePage(to io.Writer, r *historyReader, entries []historyEntry) error {
	b := fields.AppendNumbers(make([]byte, 4), uint64(r.countLeft()), uint64(r.missed), uint64(len(entries)))
	for _, e := range entries {
		b = msgstore.AppendEntry(fields.AppendNumbers(b, e.Seq, e.before), &e.Entry)
		b = fields.AppendStrings(b, e.segmentID, string(e.Message.AppendBinary(nil)))
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	_, err := to.Write(b)
	return err
}

// mergedParts is a copySource for Copy.Parts.
type mergedParts []*sentPart

// sentPart reads the output of SendHistory.
type sentPart struct {
	from         io.Reader
	page         []historyEntry
	left, missed int
}

func openParts(readers []io.Reader) (parts mergedParts, _ error) {
	for _, r := range readers {
		from := bufio.NewReader(r)
		if _, err := from.Peek(1); errors.Is(err, io.EOF) { // the caller knows why
			continue
		}
		p := &sentPart{from: from}
		if err := p.readPage(); err != nil {
			return nil, err
		}
		parts = append(parts, p)
	}
	return parts, nil
}

// readPage fails if the part ends early, because the messages of the others would then overtake its rest.
func (p *sentPart) readPage() error {
	var size uint32
	var encoded bytes.Buffer
	err := binary.Read(p.from, binary.BigEndian, &size)
	if err == nil {
		_, err = io.CopyN(&encoded, p.from, int64(size))
	}
	if err == nil {
		err = p.decodePage(&fields.Reader{Rest: encoded.Bytes()})
	}
	if err != nil {
		return fmt.Errorf("a node has stopped sending its part of the history: %w", err)
	}
	return nil
}

func (p *sentPart) decodePage(r *fields.Reader) (err error) {
	left, missed := int(r.Number()), int(r.Number())
	page := make([]historyEntry, r.Count())
	for i := range page {
		e := &page[i]
		e.Seq, e.before = r.Number(), r.Number()
		e.Entry, e.segmentID = msgstore.ReadEntry(r), r.Text()
		e.Message, err = message.Decode([]byte(r.Text()))
		if err != nil {
			return err
		}
	}
	if r.Err == nil {
		p.page = page
		p.left, p.missed = left, missed
	}
	return r.Err
}

func (parts mergedParts) readNext() (entries []historyEntry, _ error) {
	for size := 0; len(entries) < disklist.PageSize && size < msgstore.PageBytes; {
		var oldest *sentPart
		for _, p := range parts {
			if len(p.page) == 0 && p.left > 0 { // the caller reports its progress between two pages
				return entries, p.readPage()
			}
			if len(p.page) > 0 && (oldest == nil || p.page[0].Entry.Job.Since < oldest.page[0].Entry.Job.Since) {
				oldest = p
			}
		}
		if oldest == nil {
			break
		}
		size += oldest.page[0].Message.Size()
		entries, oldest.page = append(entries, oldest.page[0]), oldest.page[1:]
	}
	return entries, nil
}

func (parts mergedParts) countLeft() (n int) {
	for _, p := range parts {
		n += len(p.page) + p.left
	}
	return n
}

func (parts mergedParts) countMissed() (n int) {
	for _, p := range parts {
		n += p.missed
	}
	return n
}

// copyRecord says which messages an unfinished copy has added. It is written in one batch with their jobs, so it is exact after a
// crash, and reaches the second copy with them.
type copyRecord struct {
	// isDone: this node has finished its part, but others may not have.
	isDone bool
	// added has sequence numbers by the ID of their segment. Both stay the same in a replica.
	added map[string]ticket.Spans
}

func nameCopy(c groupinfo.Copy) message.SessionID {
	target := sha256.Sum256(fields.AppendStrings(nil, c.To.Name, c.To.Filter, c.Topic))
	return nameOf(fmt.Sprintf("%s%x", prefixCopy, target[:16]), c.From)
}

func (c *copyRecord) add(segment string, span ticket.Span) {
	if c.added == nil {
		c.added = map[string]ticket.Spans{}
	}
	spans := c.added[segment]
	spans.Add(span)
	c.added[segment] = spans
}

func (c *copyRecord) encode() []byte {
	b := fields.AppendNumbers(nil, fields.Flag(c.isDone), uint64(len(c.added)))
	for _, segment := range slices.Sorted(maps.Keys(c.added)) {
		b = c.added[segment].AppendBinary(fields.AppendStrings(b, segment))
	}
	return b
}

// read adds an encoded record to c.
func (c *copyRecord) read(r *fields.Reader) {
	isDone := r.Number() != 0
	c.isDone = isDone && (c.isDone || c.added == nil)
	for range r.Count() {
		segment := r.Text()
		for _, span := range ticket.ReadSpans(r) {
			c.add(segment, span)
		}
	}
}

func (m *Manager) ensureCopy(name message.SessionID) *copyRecord {
	m.copies[name] = cmp.Or(m.copies[name], &copyRecord{})
	return m.copies[name]
}

// recordCopied also records the messages before the added ones, which the copy has added or left out.
func (m *Manager) recordCopied(tx *txn.Tx, name message.SessionID, added []historyEntry) {
	record := m.ensureCopy(name)
	record.isDone = false
	for _, e := range added {
		record.add(e.segmentID, ticket.Span{After: ticket.Time(e.before), Until: ticket.Time(e.Seq)})
	}
	tx.Batch().PutNote(name, 0, record.encode())
}

func (m *Manager) endCopy(tx *txn.Tx, name message.SessionID) {
	if record := m.copies[name]; record != nil {
		record.isDone = true
		tx.Batch().PutNote(name, 0, record.encode())
	}
}

// FindCopy implements groupinfo.Histories.
func (m *Manager) FindCopy(c groupinfo.Copy) (encoded []byte, isInterrupted bool) {
	m.cfg.Txns.Do(func(*txn.Tx) {
		if record := m.copies[nameCopy(c)]; record != nil {
			encoded, isInterrupted = record.encode(), !record.isDone
		}
	})
	return encoded, isInterrupted
}

// ForgetCopy implements groupinfo.Histories.
func (m *Manager) ForgetCopy(ctx context.Context, c groupinfo.Copy) error {
	name := nameCopy(c)
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		if m.copies[name] != nil {
			delete(m.copies, name)
			tx.Batch().DeleteSession(name)
		}
	})
	return m.cfg.Txns.Flush(ctx)
}
