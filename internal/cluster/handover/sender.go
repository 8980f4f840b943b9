package handover

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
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
