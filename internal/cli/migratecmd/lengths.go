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
	reading sync.Mutex // locked during a request
	latest  atomic.Pointer[listing]
}

// listing is the result of one request.
type listing struct {
	begunAt  time.Time
	took     time.Duration
	sessions sessionList
	err      error
}

// findRecent is findSince for a listing that is a few seconds old, or more if VerneMQ is slow.
func (q *queueLengths) findRecent(ctx context.Context, id message.SessionID) (*session, error) {
	maxAge := 2 * time.Second
	if l := q.latest.Load(); l != nil {
		maxAge += 2 * l.took
	}
	return q.findSince(ctx, id, time.Now().Add(-maxAge))
}

// findSince returns the state of a queue, or errOnline, from a listing that began after the given time.
func (q *queueLengths) findSince(ctx context.Context, id message.SessionID, since time.Time) (*session, error) {
	l := q.latest.Load()
	if !l.isAfter(since) {
		l = q.readListing(ctx, since)
	}
	switch s := l.sessions.byID[id]; {
	case l.err != nil:
		return nil, l.err
	case s == nil:
		return nil, errors.New("VerneMQ no longer lists the session")
	case s.isOnline:
		return nil, errOnline
	default:
		return s, nil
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
	columns := []string{"client_id", "mountpoint", "node", "is_plugin", "is_online", "offline_messages", "online_messages"}
	l.err = readList(ctx, q.src, "session/show", "client_id", columns, func(r *sessionRow) {
		if r.Plugin == "true" {
			return
		}
		s, length := l.sessions.open(r.sessionID()), r.Waiting.number()+r.Unsent.number()
		s.isOnline, s.waiting = s.isOnline || r.Online == "true", s.waiting+length
		if length > 0 { // a queue has a row on two nodes while it is moving, and after a netsplit
			s.nodes = append(s.nodes, string(r.Node))
		}
	})
	l.took = time.Since(l.begunAt)
	q.latest.Store(l)
	return l
}
