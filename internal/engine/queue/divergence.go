package queue

import (
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Where a merge meets two versions of a QoS 2 entry, the winner has usually continued the exchange of the loser, and the client holds
// nothing of the losing version. That is not certain once the stores of a session have diverged: after a split brain, or after one of
// them has dropped a message, which then looks like a completed one. From then on, the client gets PUBREL for the identifier of each
// version that loses.

// divergence is History.HasDiverged. It is stored in the record of the session, and never ends.
type divergence struct {
	hasHappened atomic.Bool
	isSaved     bool // guarded by Queue.mu
}

func (d *divergence) isUnsaved() bool { return d.hasHappened.Load() != d.isSaved }

// recordDivergence has the fact saved with the next change of the queue. The connections of a shared session have one divergence.
func (q *Queue) recordDivergence() { q.sessionQueue().divergence.hasHappened.Store(true) }

// RecordSplitBrain records that the stores of a session have diverged. Later batches are durable only together with that fact.
func (m *Manager) RecordSplitBrain(id message.SessionID) {
	q := m.Get(id)
	if q == nil {
		return
	}
	q.mu.Lock()
	q.recordDivergence()
	isUnsaved := q.divergence.isUnsaved()
	q.mu.Unlock()
	if isUnsaved {
		q.saveRecord()
	}
}

// mayBeOpen reports whether the client may still wait for the PUBREL of a version that has lost. The other store may have dropped an
// expired message without having saved that yet.
func (g *merger) mayBeOpen(m *message.Message) bool {
	return g.q.divergence.hasHappened.Load() || m.Expired(g.tx.Millis())
}
