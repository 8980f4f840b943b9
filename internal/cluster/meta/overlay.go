package meta

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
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
