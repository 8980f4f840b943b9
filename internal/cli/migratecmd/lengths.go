package migratecmd

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

var errOnline = errors.New("the client is connected to VerneMQ; disconnect it first")

// queueLengths asks VerneMQ about its queues. VerneMQ visits all sessions even for a request about one, so concurrent callers share
// one listing.
type queueLengths struct {
	src     *source
	reading sync.Mutex // held during a request
	latest  atomic.Pointer[listing]
}

// listing is the result of one request.
type listing struct {
	begunAt  time.Time
	took     time.Duration
	sessions sessionList
	err      error
}

// countRecent is countSince for a listing that is a few seconds old, or more if VerneMQ is slow.
func (q *queueLengths) countRecent(ctx context.Context, id message.SessionID) (int64, error) {
	maxAge := 2 * time.Second
	if l := q.latest.Load(); l != nil {
		maxAge += 2 * l.took
	}
	return q.countSince(ctx, id, time.Now().Add(-maxAge))
}

// countSince returns the length of a queue, or errOnline, from a listing that began after the given time.
func (q *queueLengths) countSince(ctx context.Context, id message.SessionID, since time.Time) (int64, error) {
	l := q.latest.Load()
	if !l.isAfter(since) {
		l = q.readListing(ctx, since)
	}
	switch s := l.sessions.byID[id]; {
	case l.err != nil:
		return 0, l.err
	case s == nil:
		return 0, errors.New("VerneMQ no longer lists the session")
	case s.isOnline:
		return 0, errOnline
	default:
		return s.waiting, nil
	}
}

func (l *listing) isAfter(t time.Time) bool { return l != nil && l.begunAt.After(t) }

func (q *queueLengths) readListing(ctx context.Context, since time.Time) *listing {
	q.reading.Lock()
	defer q.reading.Unlock()
	if l := q.latest.Load(); l.isAfter(since) {
		return l
	}
	l := &listing{begunAt: time.Now()}
	l.err = readList(ctx, q.src, "session/show", "client_id", []string{"client_id", "mountpoint", "is_online", "offline_messages"}, func(r *sessionRow) {
		s := l.sessions.open(r.sessionID()) // a queue that is moving has a row on two nodes
		s.isOnline, s.waiting = s.isOnline || r.Online == "true", s.waiting+r.Waiting.number()
	})
	l.took = time.Since(l.begunAt)
	q.latest.Store(l)
	return l
}
