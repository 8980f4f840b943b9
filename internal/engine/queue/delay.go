package queue

import (
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// startWillTimer publishes q.absence.will after a delay. q.mu is held.
func (q *Queue) startWillTimer(after time.Duration) {
	w := q.absence.will
	q.absence.willTimer = time.AfterFunc(after, func() {
		q.mu.Lock()
		mine := q.absence.will == w
		if mine {
			q.absence.will = nil
		}
		q.mu.Unlock()
		if mine {
			q.m.publishWill(q.id, w)
		}
	})
}

// publishLateWill publishes the will of a connection whose queue already belongs to another
// one. A delayed will is published only if the session has ended; otherwise the session was
// resumed in time [MQTT-3.1.3-9].
func (m *Manager) publishLateWill(q *Queue, w *Will, ended bool) {
	if w != nil && (ended || w.Delay <= 0) {
		m.publishWill(q.id, w)
	}
}

// publishWill publishes w, and deletes it from the disk only if that has succeeded.
func (m *Manager) publishWill(id message.SessionID, w *Will) {
	m.dueWills.Add(1)
	done := func(err error) {
		m.spawn(func() { // the callback may come from the store
			defer m.dueWills.Add(-1)
			if err != nil {
				m.log.Info("a will was not published; the broker keeps the will message and tries again later",
					"client", id.String(), "topic", w.Message.Topic, "reason", err)
				return
			}
			m.deleteWill(id, w)
		})
	}
	if m.cfg.PublishWill == nil {
		done(nil)
		return
	}
	m.cfg.PublishWill(id, *w, done)
}

// willsTimeout is how long a stop waits for destinations of wills, which may be on nodes that do not
// answer.
const willsTimeout = 2 * time.Second

// awaitWills returns when the published wills are deleted from the disk. The next process would publish
// them again.
func (m *Manager) awaitWills() {
	ctx, cancel := context.WithTimeout(context.Background(), willsTimeout)
	defer cancel()
	cadence.Await(ctx, 50*time.Millisecond, func() bool { return m.dueWills.Load() == 0 })
}

// storeWill stores w as the will of the session. If former is not nil, it does so only while
// former is the stored one.
func (m *Manager) storeWill(id message.SessionID, former, w *Will, done func(error)) {
	if w.Token != 0 && former == nil {
		m.deleteWill(id, nil) // of a former connection
	}
	if m.cfg.Store == nil || w.Token != 0 {
		done(nil)
		return
	}
	m.willMu.Lock()
	defer m.willMu.Unlock()
	if former != nil && m.wills[id] != former {
		return // a newer connection has set another will
	}
	m.wills[id] = w
	b := m.cfg.Store.NewBatch()
	b.PutWill(id, w.AppendBinary(nil))
	m.cfg.Store.Commit(b, done)
}

// deleteWill deletes the session's will from the disk if it is w; with nil it deletes any.
func (m *Manager) deleteWill(id message.SessionID, w *Will) {
	if m.cfg.Store == nil {
		return
	}
	m.willMu.Lock()
	defer m.willMu.Unlock()
	if at, ok := m.wills[id]; !ok || w != nil && at != w {
		return
	}
	delete(m.wills, id)
	b := m.cfg.Store.NewBatch()
	b.DeleteWill(id)
	m.cfg.Store.Commit(b, m.logCommit)
}

// resumeWill continues the delay of a will that was read from the store, or publishes it.
// The connection that set it ended with the previous process.
func (m *Manager) resumeWill(id message.SessionID, w *Will) {
	q := m.Get(id)
	remaining := w.Delay
	if w.Due != 0 {
		remaining = time.Until(time.UnixMilli(w.Due))
	}
	if q == nil {
		m.publishWill(id, w)
		return
	}
	q.mu.Lock()
	resumed := q.att != nil
	if !resumed && remaining > 0 {
		q.absence.will = w
		q.startWillTimer(remaining)
	}
	q.mu.Unlock()
	switch {
	case resumed: // the session was resumed in time
		m.deleteWill(id, w)
	case remaining <= 0:
		m.publishWill(id, w)
	}
}
