package meta

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// setIsolated begins or ends a netsplit. At the beginning it fails the ops that need a quorum. It removes those that were never sent
// to a leader. The others keep their places, because a log may have them, so they can still take effect although their callers got
// ErrNoQuorum.
func (p *proposer) setIsolated(off bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isIsolated, p.compactedAt = off, time.Now()
	if !off {
		p.neededCount = 0
		latch.Signal(p.batchReady)
		return
	}
	kept := p.ops[:0:0]
	for i, o := range p.ops {
		if !o.withoutQuorum && !o.journalled {
			awaited := p.finish(o, state.Result{Err: ErrNoQuorum})
			if i >= p.everSent && o.cmd.GetBootstrap() == nil {
				continue
			}
			if awaited {
				p.lateUntil = p.base + uint64(len(p.ops))
			}
		}
		kept = append(kept, o)
	}
	p.ops = kept
}

// unjournalledOps returns the ops that have to go to the journal, with the incarnation of their commands set.
// seen is the last index that this node has of the committed state.
func (p *proposer) unjournalledOps(seen uint64) []*op {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.isIsolated {
		return nil
	}
	var out []*op
	for _, o := range slices.Backward(p.ops) { // journalled ops are at the front
		if o.journalled {
			break
		}
		if o.withoutQuorum {
			o.cmd.Overlay = true
			p.setIncarnation(o.cmd)
			if r := o.cmd.GetRegister(); r != nil {
				r.SeenIndex = seen
			}
			if o.isSessionExpiry {
				o.cmd.Stamp = state.ExpiryStamp
			}
			out = append(out, o)
		}
	}
	slices.Reverse(out)
	return out
}

// answerJournalled delivers the results of ops that were journalled and applied to the provisional view. It returns the
// positions of those that no caller awaited.
func (p *proposer) answerJournalled(ops []*op, results []state.Result) (abandoned []int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, o := range ops {
		o.journalled, o.data = true, nil // it may have been encoded for the former leader, as an ordinary command
		p.journalledCount++
		if !p.finish(o, results[i]) {
			abandoned = append(abandoned, i)
		}
	}
	return abandoned
}

// prependJournalled puts the ops of a journal in front of the queue.
func (p *proposer) prependJournalled(ops []*op) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ops = append(ops, p.ops...)
	p.journalledCount += len(ops)
}

// A compaction reads the whole journal, so it runs only when the journal has grown by a part of its size, or after a pause that
// grows with its size.
const (
	// Smaller journals are compacted only because of Config.MaxOverlay, or after the pause.
	compactFromCommands = 4096
	compactFromBytes    = 16 << 20
	// overshootDivisor: the journal may exceed Config.MaxOverlay by this part before a compaction finds it full.
	overshootDivisor = 8

	compactPause           = time.Minute
	compactPausePerCommand = time.Millisecond
)

// IsOverlayFull reports whether changes are refused because the journal has Config.MaxOverlay commands that are still needed.
func (s *Store) IsOverlayFull() bool {
	s.proposer.mu.Lock()
	defer s.proposer.mu.Unlock()
	return s.proposer.isFull()
}

// isFull is IsOverlayFull for a caller that holds mu.
func (p *proposer) isFull() bool { return p.isIsolated && p.neededCount >= p.maxOverlay }

// compactQuietJournal is compactJournal for a journal that gets no new commands, perhaps because it is full.
func (s *Store) compactQuietJournal() {
	if s.mode == isolated {
		s.applyMu.Lock()
		defer s.applyMu.Unlock()
		s.compactJournal()
	}
}

// compactJournal deletes superseded commands from the queue and from the file, if that is due. It belongs to the run loop,
// so no leader is confirmed and no batch is taken meanwhile. The caller holds applyMu, so no op leaves the queue.
func (s *Store) compactJournal() {
	journal := s.proposer.listIfDue(s.journal.size >= max(2*s.journal.compactedSize, compactFromBytes))
	if journal == nil {
		return
	}
	isOtherUp := func(m *state.Member) bool { return m.Up && m.ID != s.cfg.NodeID }
	s.committed().MarkSuperseded(journal, !slices.ContainsFunc(s.Members(), isOtherUp))
	needless := state.ListNeedlessTombstones(journal)
	s.mu.Lock()
	s.provisional.ForgetTombstones(needless)
	s.mu.Unlock()
	s.journal.compactedSize = s.journal.size
	if stored, hasChanged := s.proposer.removeSuperseded(journal); hasChanged {
		if err := s.journal.replace(stored); err != nil {
			s.log.Warn("could not compact the file that holds the changes made during a netsplit", "error", err)
		}
	}
}

// listIfDue returns the commands of the queue if a compaction is due, and otherwise nil. One is due when the overlay has doubled since
// the last one or has reached its limit, when the file is large, or when it has grown at all and the pause is over.
func (p *proposer) listIfDue(isFileLarge bool) []state.Journalled {
	p.mu.Lock()
	defer p.mu.Unlock()
	due := min(max(2*p.neededCount, compactFromCommands), p.maxOverlay)
	due = max(due, p.neededCount+p.neededCount/overshootDivisor+1)
	pause := compactPause + time.Duration(p.neededCount)*compactPausePerCommand
	if time.Since(p.compactedAt) >= pause {
		due = p.neededCount + 1
	}
	if !p.isIsolated || p.journalledCount < due && !isFileLarge {
		return nil
	}
	p.compactedAt = time.Now()
	journal := make([]state.Journalled, len(p.ops))
	for i, o := range p.ops {
		journal[i] = state.Journalled{Command: o.cmd, Outcome: o.outcome, IsPinned: i < p.everSent || !o.journalled}
	}
	return journal
}

// removeSuperseded removes the ops that are marked in the result of listIfDue. It returns the commands for the file.
func (p *proposer) removeSuperseded(journal []state.Journalled) (stored []*metapb.Command, hasChanged bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var kept []*op
	for i, o := range p.ops {
		if i < len(journal) && journal[i].IsSuperseded {
			p.journalledCount--
			hasChanged = true
			continue
		}
		if i < len(journal) {
			o.outcome = journal[i].Outcome
		}
		if hasChanged {
			o.data = nil // its sequence changes
		}
		kept = append(kept, o)
		if o.journalled && o.outlastsProcess() {
			stored = append(stored, o.cmd)
		}
	}
	p.ops = kept
	p.neededCount = p.journalledCount
	p.lateUntil = min(p.lateUntil, p.base+uint64(len(kept)))
	return stored, hasChanged
}
