package txn

import (
	"errors"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/netio"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// The store answers batches in order, and many at once. Their callbacks share a transaction, and one write to each connection.

// submitted has the callbacks of the batches that the store has not answered, oldest first. Each element of batches says how many of the
// callbacks in the other two lists belong to that batch. Guarded by the transaction lock.
type submitted struct {
	batches   fifo.Queue[callbackCounts]
	onDurable fifo.Queue[func(*Tx)]
	answers   fifo.Queue[Done]
}

type callbackCounts struct{ onDurable, answers int }

func (s *submitted) add(tx *Tx) {
	s.batches.Push(callbackCounts{len(tx.onDurable), len(tx.answers)})
	for _, fn := range tx.onDurable {
		s.onDurable.Push(fn)
	}
	for _, done := range tx.answers {
		s.answers.Push(done)
	}
}

// outcomes has the answers of the store whose callbacks have not run yet.
type outcomes struct {
	mu   sync.Mutex
	list []error
}

// callbacksPerTx limits the time for which callbacks hold the lock. Those of one batch are never divided.
const callbacksPerTx = 256

// retryPause is the time between two attempts to make a failed batch durable.
const retryPause = 500 * time.Millisecond

// onStored receives the outcome of the oldest batch.
func (m *Manager) onStored(err error) {
	if err == nil && !m.hasStored.Load() {
		m.hasStored.Store(true)
	}
	m.outcomes.mu.Lock()
	m.outcomes.list = append(m.outcomes.list, err)
	isFirst := len(m.outcomes.list) == 1
	m.outcomes.mu.Unlock()
	if isFirst {
		m.store.AfterCallbacks(m.runCallbacks)
	}
}

func (m *Manager) runCallbacks() {
	m.outcomes.mu.Lock()
	list := m.outcomes.list
	m.outcomes.list = nil
	m.outcomes.mu.Unlock()
	var round netio.Round
	defer round.Flush()
	for len(list) > 0 {
		list = m.finishBatches(list, round.Waker())
	}
}

// finishBatches runs the callbacks for the first outcomes of a list in one transaction, and returns the remaining outcomes.
func (m *Manager) finishBatches(list []error, w wake.Waker) []error {
	tx := m.Begin(w)
	defer tx.Commit()
	count := 0
	for i, err := range list {
		if count >= callbacksPerTx {
			return list[i:]
		}
		count += m.finishBatch(tx, err)
	}
	return nil
}

// finishBatch passes the outcome of the oldest batch to its callbacks, and returns their number.
func (m *Manager) finishBatch(tx *Tx, err error) int {
	n := m.submitted.batches.PopFront()
	for range n.onDurable {
		m.overdue = append(m.overdue, m.submitted.onDurable.PopFront())
	}
	if err == nil {
		m.runOverdue(tx)
	} else {
		m.scheduleRetry(err)
	}
	for range n.answers {
		tx.replies = append(tx.replies, reply{m.submitted.answers.PopFront(), err})
	}
	return n.onDurable + n.answers
}

// runOverdue runs the OnDurable functions of all batches up to one that has succeeded.
func (m *Manager) runOverdue(tx *Tx) {
	m.hasFailedBatch = false
	for _, fn := range m.overdue {
		fn(tx)
	}
	m.overdue = emptied(m.overdue)
}

// scheduleRetry submits an empty batch after a pause. Without it, the overdue functions of an idle node would wait for ever.
func (m *Manager) scheduleRetry(cause error) {
	m.hasFailedBatch = len(m.overdue) > 0
	if m.willRetry || !m.hasFailedBatch || errors.Is(cause, msgstore.ErrClosed) {
		return
	}
	m.willRetry = true
	m.AfterFunc(retryPause, func() {
		m.Do(func(tx *Tx) {
			m.willRetry = false
			tx.Sync()
		})
	})
}
