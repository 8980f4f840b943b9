package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// id is the part of a lane's name that is unique in the cluster. It begins with the time of its creation.
func (l *lane) id() string {
	id, _, _ := strings.Cut(l.Name.ClientID[len(prefixLane)+1:], "\x00")
	return id
}

func (l *lane) describe(it *disklist.Item) groupinfo.Job {
	j := &it.Entry.Job
	return groupinfo.Job{ID: fmt.Sprintf("%s-%08x", l.id(), it.Seq), Message: it.Message, Accepted: timeOf(j.Since), Attempts: int(j.Failures)}
}

// parseID returns the sequence number 0 for an invalid ID.
func parseID(id string) (laneID string, seq uint64) {
	laneID, number, _ := strings.Cut(id, "-")
	seq, err := strconv.ParseUint(number, 16, 63)
	if err != nil {
		return laneID, 0
	}
	return laneID, seq
}

func timeOf(t ticket.Time) time.Time { return time.UnixMicro(int64(t)) }

// cursor is a range of a lane that is visited in several transactions.
type cursor struct {
	lane        *lane
	after, last uint64
}

// selectLanes selects the present dead letters or waiting jobs of a group, or only the one with an ID.
func (m *Manager) selectLanes(k Key, isDead bool, id string) (cursors []cursor) {
	p := m.partitions[k]
	if p == nil {
		return nil
	}
	laneID, seq := parseID(id)
	for _, l := range p.lanes {
		switch {
		case (l.class == classDead) != isDead || l.Len() == 0:
		case id == "":
			cursors = append(cursors, cursor{l, 0, l.Last()})
		case l.id() == laneID && seq > 0:
			cursors = append(cursors, cursor{l, seq - 1, seq})
		}
	}
	return cursors
}

// visitPage calls fn for the next jobs, inside a transaction.
func (c *cursor) visitPage(fn func(*disklist.Item) error) error {
	l := c.lane
	if l.Len() > 0 && !slices.Contains(l.p.lanes, l) {
		return errors.New("a node has returned and taken its jobs back; repeat the command")
	}
	page, err := l.Peek(c.after)
	if len(page) == 0 {
		c.after = c.last
	}
	for _, it := range page {
		if c.after = it.Seq; err == nil && it.Seq <= c.last && !l.gone.Has(ticket.Time(it.Seq)) {
			err = fn(it)
		}
	}
	return err
}

// takeEach calls take for the jobs that selectLanes selects, and returns the number of its successes.
func (m *Manager) takeEach(ctx context.Context, k Key, isDead bool, id string, take func(*txn.Tx, *lane, *disklist.Item) error) (n int, err error) {
	var cursors []cursor
	err = m.cfg.Txns.DoAndWait(ctx, func(*txn.Tx) error { // makes them readable
		cursors = m.selectLanes(k, isDead, id)
		return nil
	})
	for pages := 1; err == nil && len(cursors) > 0; pages++ {
		c, isHeld := &cursors[0], false
		m.cfg.Txns.Do(func(tx *txn.Tx) {
			if isHeld = c.lane.isHeld; isHeld {
				return
			}
			c.lane.p.updateMembers(tx, m.cfg.Cluster.FindRoster(k))
			before := c.lane.Len()
			err = c.visitPage(func(it *disklist.Item) error { return take(tx, c.lane, it) })
			n += before - c.lane.Len()
		})
		switch {
		case isHeld:
			cadence.Pause(ctx, movePoll)
			err = ctx.Err()
		case c.after >= c.last:
			cursors = cursors[1:]
		case pages%(4*maxPages) == 0:
			err = cmp.Or(err, m.cfg.Txns.Flush(ctx))
		}
	}
	return n, cmp.Or(m.cfg.Txns.Flush(ctx), err)
}

// Purge implements groupinfo.Engine.
func (m *Manager) Purge(ctx context.Context, k Key) (int, error) {
	return m.takeEach(ctx, k, false, "", func(tx *txn.Tx, l *lane, it *disklist.Item) error {
		l.p.drop(tx, l.take(tx, it), loss.Purged)
		return nil
	})
}

// DeleteDeadLetters implements groupinfo.Engine.
func (m *Manager) DeleteDeadLetters(ctx context.Context, k Key, id string) (int, error) {
	return m.takeEach(ctx, k, true, id, func(tx *txn.Tx, l *lane, it *disklist.Item) error {
		l.take(tx, it)
		return nil
	})
}

// ReplayDeadLetters implements groupinfo.Engine. A group that has ended has no room.
func (m *Manager) ReplayDeadLetters(ctx context.Context, k Key, id string) (int, error) {
	return m.takeEach(ctx, k, true, id, func(tx *txn.Tx, l *lane, it *disklist.Item) error {
		if l.p.isFull(l.p.measure()) {
			return groupinfo.ErrFull
		}
		if err := m.cfg.Txns.Admit(); err != nil {
			return err
		}
		job := l.take(tx, it).Stored
		job.Entry.Job = msgstore.Job{Since: tx.Time(), Policy: job.Entry.Job.Policy}
		l.p.count(tx).Accepted++
		l.p.addStored(tx, classNew, &job)
		return nil
	})
}

// GiveUp implements groupinfo.Engine.
func (m *Manager) GiveUp(ctx context.Context, session message.SessionID, position uint64) (int, error) {
	return m.cfg.Queues.GiveUp(ctx, session, position)
}
