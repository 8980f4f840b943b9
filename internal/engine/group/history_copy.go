package group

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/fields"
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
		entries, err = cp.addAll(ctx, slices.DeleteFunc(entries, cp.omit))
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

// addAll returns when the jobs are on disk. After an error it returns those that were not added.
func (c *copier) addAll(ctx context.Context, entries []historyEntry) (left []historyEntry, err error) {
	if c.IsDryRun || len(entries) == 0 {
		c.counts.Copied += len(entries)
		return nil, nil
	}
	for err == nil && len(entries) > 0 {
		c.m.cfg.Txns.Do(func(tx *txn.Tx) {
			var rest []historyEntry
			rest, err = c.addWhileRoom(tx, entries)
			if added := entries[:len(entries)-len(rest)]; len(added) > 0 {
				c.m.recordCopied(tx, c.name, added)
			}
			entries = rest
		})
		if errors.Is(err, errNoRoomYet) {
			cadence.Pause(ctx, movePoll)
			err = ctx.Err()
		}
	}
	return entries, cmp.Or(err, c.m.cfg.Txns.Flush(ctx))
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
