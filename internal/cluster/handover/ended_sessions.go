package handover

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// ErrEnded means that the client had ended the session on its former node before it connected here.
var ErrEnded = errors.New("the session was ended by its client")

// EndingSessions are the durable sessions of this node whose end is being recorded in the metadata. A client that
// reconnects at once must not find the session that it has ended [MQTT-3.1.2-23].
type EndingSessions struct {
	mu   sync.Mutex // guards all fields
	ends map[message.SessionID]*sessionEnd
}

type sessionEnd struct {
	epoch    message.Epoch
	recorded chan struct{} // closed when the metadata has the end
	isLate   atomic.Bool   // another node had registered the session before
}

// lateFor is how long late ends are kept. The new owner asks at once; after this time its client
// uses the session.
const lateFor = time.Minute

// Begin marks the end of a session as being recorded, until the returned function is called. isLate: the
// end reached the metadata after the next registration of the session.
func (s *EndingSessions) Begin(id message.SessionID, e message.Epoch) (onRecorded func(isLate bool)) {
	end := &sessionEnd{epoch: e, recorded: make(chan struct{})}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ends == nil {
		s.ends = map[message.SessionID]*sessionEnd{}
	}
	s.ends[id] = end
	remove := func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.ends[id] == end {
			delete(s.ends, id)
		}
	}
	return func(isLate bool) {
		if end.isLate.Store(isLate); isLate {
			time.AfterFunc(lateFor, remove)
		} else {
			remove()
		}
		close(end.recorded)
	}
}

// wasLate reports whether this epoch of the session had a late end.
func (s *EndingSessions) wasLate(id message.SessionID, e message.Epoch) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	end := s.ends[id]
	return end != nil && end.isLate.Load() && end.epoch == e
}

// Await returns once no end of the session is being recorded.
func (s *EndingSessions) Await(ctx context.Context, id message.SessionID) error {
	s.mu.Lock()
	end := s.ends[id]
	s.mu.Unlock()
	if end == nil {
		return nil
	}
	select {
	case <-end.recorded:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
