package handover

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Sender hands over the queues of sessions that this node owned before. Its methods may be called from
// any goroutine.
type Sender struct{ cfg Config }

// NewSender returns a Sender.
func NewSender(cfg Config) *Sender { return &Sender{cfg} }

// SessionOf returns the session of a claim. A claim is part of each request to a source. It names the session, and the registration by
// which the calling node owns it.
func SessionOf(c *clusterpb.Claim) message.SessionID {
	return message.SessionID{Mountpoint: c.GetMountpoint(), ClientID: c.GetClientId()}
}

// CheckClaim waits until this node has applied the registration in a claim, and fails unless the caller owns the session. The session
// can move again at any moment, so the queue calls isTheirs under its lock before it is frozen or deleted. That function returns true
// until the session has another registration.
func (s *Sender) CheckClaim(ctx context.Context, owner message.NodeID, c *clusterpb.Claim) (isTheirs func() bool, err error) {
	if err := AwaitRegistration(ctx, s.cfg.Metadata, c.GetEpoch()); err != nil {
		return nil, err
	}
	session, ok := s.cfg.Metadata.Session(SessionOf(c))
	if !ok || session.Owner != owner {
		return nil, status.Errorf(codes.FailedPrecondition, "node %s does not own the session", s.cfg.Metadata.NameOf(owner))
	}
	return s.cfg.isCurrent(session), s.cfg.dropCopied(ctx, session)
}

func (c *Config) dropCopied(ctx context.Context, s *state.Session) error {
	if c.Remnants == nil {
		return nil
	}
	return c.Remnants.DropRecorded(ctx, s)
}

// isCurrent returns a test that is true until the session has another registration.
func (c *Config) isCurrent(session *state.Session) func() bool {
	return func() bool {
		now, ok := c.Metadata.Session(session.ID)
		return ok && now.Owner == session.Owner && now.HasEpoch(session.Epoch)
	}
}

// ReadQueue returns a page of a queue, or messages that a page has omitted.
func (s *Sender) ReadQueue(ctx context.Context, req *clusterpb.ReadQueueRequest, isTheirs func() bool) (*clusterpb.ReadQueueResponse, error) {
	if ids := req.GetMessageIds(); len(ids) > 0 {
		return s.sendMessages(ids)
	}
	id := SessionOf(req.GetClaim())
	if err := s.cfg.Ending.Await(ctx, id); err != nil {
		return nil, err
	}
	session, ok := s.cfg.Metadata.Session(id)
	if ok && slices.ContainsFunc(session.Sources, func(src state.Source) bool {
		return src.Node == s.cfg.Self && s.cfg.Ending.wasLate(id, src.Epoch)
	}) {
		return &clusterpb.ReadQueueResponse{Ended: true, Page: s.encodeEnded(id)}, nil
	}
	page, err := s.cfg.Queues.Export(ctx, id, ticket.Time(req.GetAfter()), int(req.GetLimit()), isTheirs)
	if err != nil {
		return nil, err
	}
	// The client's next messages must not overtake those for clean sessions and groups, which do not wait for outboxes.
	if hasClient := ok && session.IsConnected(); hasClient && req.GetAfter() == 0 || len(page.Inbound) > 0 {
		_ = s.cfg.Outboxes.FlushRecent(ctx, MaxStall) // only the order depends on it
	}
	return &clusterpb.ReadQueueResponse{Page: EncodePage(&page), Clock: uint64(s.cfg.Txns.Observe(0))}, nil
}

// DeleteQueue deletes a queue that its owner has merged. The deletion has to be durable before the owner removes this source,
// because the next process would take the queue for that of an ended session.
func (s *Sender) DeleteQueue(ctx context.Context, req *clusterpb.DeleteQueueRequest, isTheirs func() bool) error {
	if err := s.cfg.Queues.DeleteExported(SessionOf(req.GetClaim()), req.GetToken(), isTheirs); err != nil {
		return err
	}
	return s.cfg.Txns.Flush(ctx)
}

// AwaitRegistration waits until this node has applied the registration with the epoch of a request.
func AwaitRegistration(ctx context.Context, m Metadata, epoch uint64) error {
	const overlay = 1 << 63 // set in epochs assigned without quorum, which are no Raft indexes
	if epoch&overlay != 0 {
		return nil
	}
	if err := m.WaitApplied(ctx, epoch); err != nil {
		return status.Errorf(codes.Unavailable, "this node has not yet learned that the session moved to another node: %v", err)
	}
	return nil
}

// ErrEnded means that the client had ended the session on its former node before it connected here.
var ErrEnded = errors.New("the session was ended by its client")

// EndingSessions has the durable sessions of this node whose end is being recorded in the metadata. A client that reconnects at once
// must not find the session that it has ended [MQTT-3.1.2-23].
//
// If the client reconnects to another node, that registration can be committed first, and resume the session. The end is then late.
// This node remembers it, and answers the new owner's request for the queue with the news that the session has ended.
type EndingSessions struct {
	mu   sync.Mutex // guards all fields
	ends map[message.SessionID]*sessionEnd
}

// sessionEnd is the end of one session, which the connection with epoch has asked for.
type sessionEnd struct {
	epoch    message.Epoch
	recorded chan struct{} // closed when the metadata has the end
	isLate   atomic.Bool   // another node had registered the session before
}

// Begin marks the end of a session as being recorded, until the returned function is called. isLate: the
// end reached the metadata after the next registration of the session. Such an end is kept until Prune deletes it.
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
		end.isLate.Store(isLate)
		if !isLate {
			remove()
		}
		close(end.recorded)
	}
}

// Prune deletes the late ends that no owner will ask about, because their tenure is no longer a source of the session.
func (s *EndingSessions) Prune(find func(message.SessionID) (*state.Session, bool)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.ends, func(id message.SessionID, end *sessionEnd) bool {
		if !end.isLate.Load() {
			return false
		}
		session, ok := find(id)
		return !ok || !slices.ContainsFunc(session.Sources, func(src state.Source) bool { return src.Epoch == end.epoch })
	})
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

// hasContinuedWithout reports whether a client was given the session while a source did not answer. An end on that source is
// then too late, because it would delete the messages that were accepted since.
func (r *Receiver) hasContinuedWithout(id message.SessionID, tenure state.Source) bool {
	s, ok := r.cfg.Metadata.Session(id)
	if !ok {
		return false
	}
	return tenure.Copied || s.UpperHalf != tenure.UpperHalf || s.HasForgotten(tenure) // see choosePacketIDs
}

// encodeEnded returns a page in which all jobs of an ended session are done, or nil. This node has accounted for them, but a dispatcher
// that had no answer may have offered them to the new owner too.
func (s *Sender) encodeEnded(id message.SessionID) []byte {
	if s.cfg.Groups == nil {
		return nil
	}
	seen := s.cfg.Groups.FormerTickets(id)
	return EncodePage(&queue.Page{Span: ticket.Span{Until: seen.Latest()}, Seen: seen, IsLast: true})
}

// mergeEnded merges the result of encodeEnded. The session ends even if that fails, which at worst leaves a needless dead letter.
func (r *Receiver) mergeEnded(ctx context.Context, id message.SessionID, encoded []byte) {
	if page, err := DecodePage(encoded); err == nil && len(page.Seen) > 0 {
		_ = r.cfg.Queues.Merge(ctx, id, page)
	}
}
