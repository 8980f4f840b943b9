package group

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// movePoll is the pause while jobs cannot be read yet.
const movePoll = 10 * time.Millisecond

// moveJobs removes all jobs from the selected segments, and passes each to put. It takes one page of each partition in a transaction, and
// calls after between the pages. It waits for segments that are held.
func (m *Manager) moveJobs(
	ctx context.Context, isSelected func(*segment) bool, put func(*txn.Tx, *segment, *disklist.Item), after func(context.Context) error,
) error {
	for {
		isLeft, moved := false, 0
		m.visit(func(p *partition, tx *txn.Tx) {
			p.updateMembers(tx, m.cfg.Cluster.FindRoster(p.key))
			i := slices.IndexFunc(p.segments, func(s *segment) bool { return s.Len() > 0 && isSelected(s) })
			if i < 0 {
				return
			}
			isLeft = true
			s := p.segments[i]
			if s.mustStay() || !s.sweepGone(tx) {
				return
			}
			s.loadFirst(tx)
			for len(s.Front()) > 0 {
				put(tx, s, s.take(tx, s.Front()[0]))
				moved++
			}
			s.isMoving = true
			s.loadFirst(tx) // the next page is read while this one is written
		})
		if !isLeft {
			return nil
		}
		if moved == 0 {
			cadence.Pause(ctx, movePoll)
		}
		if err := cmp.Or(after(ctx), ctx.Err()); err != nil {
			return err
		}
	}
}

// EmptyReplica moves all jobs, dead letters, keys and counters from the adopted replica of a removed node into this node's store.
func (m *Manager) EmptyReplica(ctx context.Context, node message.NodeID, store uint64) error {
	m.visit(func(p *partition, tx *txn.Tx) { p.inheritCounters(tx, node, store) })
	flush := func(ctx context.Context) error { return cmp.Or(m.cfg.Txns.Flush(ctx), m.cfg.Txns.Admit()) }
	if err := m.inheritKeys(ctx, node, flush); err != nil {
		return err
	}
	return m.moveJobs(ctx, func(s *segment) bool { return !s.isOwn() && s.taken.node == node }, func(tx *txn.Tx, s *segment, it *disklist.Item) {
		s.p.addInherited(tx, s, &it.Stored)
	}, flush)
}

// InheritNotes reads from the replica of a removed node which jobs have reached it, and which ones it has taken from other replicas.
func (m *Manager) InheritNotes(node message.NodeID, from disklist.Store) error {
	_, err := readStore(from, func(name message.SessionID, r *fields.Reader) {
		m.cfg.Txns.Do(func(tx *txn.Tx) {
			switch segment, isTaken := parseTaken(name); {
			case name.ClientID == nameIntake:
				m.cfg.Outboxes.SettleAll(tx, node, ticket.ReadSet(r))
			case name.ClientID == nameFormer:
				f := readFormerMember(r)
				m.EndMember(tx, f.id, f.seen)
			case isTaken:
				m.addTaken(segment, r).save(tx, segment)
			}
		})
	})
	return err
}

// PassOn moves the waiting jobs to the partitions of another node.
//
// A node that leaves the cluster passes on everything, including dead letters, keys and counters. A node that only stops, and for which
// no holder will take over, sets onlyWanted. It then passes on only the jobs of the groups that have an online member on another node.
func (m *Manager) PassOn(ctx context.Context, to message.NodeID, onlyWanted bool) error {
	isSelected := func(s *segment) bool {
		isWanted := !s.mustStay() && s.hasJobs() && s.p.pool.Online > s.p.pool.OnlineLocal
		return s.isOwn() && (!onlyWanted || isWanted)
	}
	send := func(tx *txn.Tx, _ *segment, it *disklist.Item) {
		if isBacklog(&it.Stored) {
			m.cfg.Queues.CountJobOut()
		}
		it.Entry.Job.DispatchID = tx.NewID()
		m.cfg.Outboxes.Add(tx, outbox.Target{Kind: outbox.ToGroups, Node: to}, &disklist.Item{Stored: it.Stored, IsStored: true, Done: it.Done}, 1)
	}
	if err := m.moveJobs(ctx, isSelected, send, m.cfg.Outboxes.FlushAll); err != nil || onlyWanted {
		return err
	}
	if err := m.passOnKeys(ctx, to); err != nil {
		return err
	}
	m.visit(func(p *partition, tx *txn.Tx) {
		if it := p.takeTally(tx); it != nil {
			send(tx, nil, it)
		}
	})
	return nil
}

// Stop ends the dispatch of jobs.
func (m *Manager) Stop() {
	m.cfg.Queues.ReturnJobs()
	m.cfg.Txns.Do(func(*txn.Tx) { m.isRunning = false })
}

// Save stores everything that is only in memory.
func (m *Manager) Save() {
	m.visit((*partition).save)
	m.visit((*partition).saveGap)
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		for s := range m.ownSegments {
			s.SecureAll(tx)
			s.p.save(tx)
		}
		m.intake.mustSave = m.intake.isUnsaved
		m.deferWork(tx)
	})
}
