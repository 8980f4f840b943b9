package handover

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Sender hands over the queues of sessions that this node owned before. Its methods may be called from
// any goroutine.
type Sender struct{ cfg Config }

// NewSender returns a Sender.
func NewSender(cfg Config) *Sender { return &Sender{cfg} }

// SessionOf returns the session of a request.
func SessionOf(req *clusterpb.PullRequest) message.SessionID {
	return message.SessionID{Mountpoint: req.GetSession().GetMountpoint(), ClientID: req.GetSession().GetClientId()}
}

// HandOver answers a request of the owner of a session: it deletes the messages that the owner has
// confirmed, and returns the next part. It waits until this node has applied the owner's registration,
// because messages are delivered here until then.
func (s *Sender) HandOver(ctx context.Context, owner message.NodeID, req *clusterpb.PullRequest) (*clusterpb.PullResponse, error) {
	id := SessionOf(req)
	if err := AwaitRegistration(ctx, s.cfg.Metadata, req.GetEpoch()); err != nil {
		return nil, err
	}
	session, err := s.findSession(id, owner)
	if err != nil {
		return nil, err
	}
	if !knowsAllStays(req, session, s.cfg.Self) {
		return nil, status.Errorf(codes.FailedPrecondition, "node %s has not yet learned of the session's latest moves", s.cfg.NameOf(owner))
	}
	if err := s.cfg.Ending.Await(ctx, id); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(session.Sources, func(src state.Source) bool { return src.Node == s.cfg.Self && s.cfg.Ending.wasLate(id, src.Epoch) }) {
		return encodeAnswer(answer{state: ended}, req), nil
	}
	a, err := s.nextAnswer(ctx, req, OwnedUntil(session, s.cfg.Self), s.isCurrent(session))
	switch {
	case errors.Is(err, queue.ErrNotOwner):
		return nil, status.Errorf(codes.FailedPrecondition, "node %s does not own the session any more", s.cfg.NameOf(owner))
	case err != nil:
		return nil, err
	}
	return encodeAnswer(a, req), nil
}

// HandOverCopy is HandOver for a stand-in, which has applied the registration and has all messages already. The
// queue stays, because the owner may ask again.
func (s *Sender) HandOverCopy(ctx context.Context, owner message.NodeID, req *clusterpb.PullRequest) (*clusterpb.PullResponse, error) {
	session, err := s.findSession(SessionOf(req), owner)
	if err != nil {
		return nil, err
	}
	part, err := s.takePart(ctx, req, s.isCurrent(session))
	if err != nil {
		return nil, err
	}
	return encodeAnswer(answer{part: part}, req), nil
}

// findSession returns a session if it has the given owner.
func (s *Sender) findSession(id message.SessionID, owner message.NodeID) (*state.Session, error) {
	session, ok := s.cfg.Metadata.Session(id)
	if !ok || session.Owner != owner {
		return nil, status.Errorf(codes.FailedPrecondition, "node %s does not own the session", s.cfg.NameOf(owner))
	}
	return session, nil
}

// isCurrent returns a test that is true until the session has another registration.
func (s *Sender) isCurrent(session *state.Session) func() bool {
	return func() bool {
		now, ok := s.cfg.Metadata.Session(session.ID)
		return ok && now.Owner == session.Owner && now.Epoch == session.Epoch
	}
}

// nextAnswer is HandOver without the checks. This node owned the session until that index. The session
// may move on, or return to this node, at any moment; then isTheirs is false, and the caller gets nothing
// more.
func (s *Sender) nextAnswer(ctx context.Context, req *clusterpb.PullRequest, until uint64, isTheirs func() bool) (answer, error) {
	part, err := s.takePart(ctx, req, isTheirs)
	if err != nil || !isDrained(part) {
		return answer{state: sending, part: part}, err
	}
	result, absent := s.cfg.awaitMarks(ctx, until)
	if result == receiving {
		return answer{state: receiving, part: part}, ctx.Err()
	}
	// Messages that arrived before the last mark are in the queue by now.
	if part, err = s.takePart(ctx, req, isTheirs); err != nil || !isDrained(part) {
		return answer{state: sending, part: part}, err
	}
	if result == deleted && !s.cfg.Queues.DeleteDrained(SessionOf(req), isTheirs) {
		result = receiving // messages have arrived since the queue was read
	}
	return answer{state: result, part: part, absent: absent}, nil
}

// HandOverGivenUp is HandOver for a cluster that was recovered without this node. Only that cluster has
// the owner of the session, and no further messages can reach this node. isGivenUp reports whether that
// is still so.
func (s *Sender) HandOverGivenUp(ctx context.Context, req *clusterpb.PullRequest, isGivenUp func() bool) (*clusterpb.PullResponse, error) {
	if err := s.cfg.Ending.Await(ctx, SessionOf(req)); err != nil {
		return nil, err
	}
	a, err := s.nextAnswer(ctx, req, 0, isGivenUp)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return encodeAnswer(a, req), nil
}

// applyTimeout limits how long a source may take to apply the registration of the next owner. It does not
// depend on the time that a client waits for the source, which may be 0.
const applyTimeout = 5 * time.Second

// AwaitRegistration waits until this node has applied the registration with the epoch of a request.
func AwaitRegistration(ctx context.Context, m Metadata, epoch uint64) error {
	const overlay = 1 << 63 // set in epochs assigned without quorum, which are no Raft indexes
	if epoch&overlay != 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	if err := m.WaitApplied(ctx, epoch); err != nil {
		return status.Errorf(codes.Unavailable, "this node has not yet learned that the session moved to another node: %v", err)
	}
	return nil
}

// replacePause is the time between two looks at a queue that this node was opening when its session moved on.
const replacePause = 10 * time.Millisecond

// takePart deletes the messages that the owner has confirmed and returns the next part, an empty one if
// this node has no queue.
func (s *Sender) takePart(ctx context.Context, req *clusterpb.PullRequest, isTheirs func() bool) (queue.Part, error) {
	part, err := s.readQueue(ctx, req, isTheirs)
	for errors.Is(err, queue.ErrReplacing) && isTheirs() && cadence.Sleep(ctx, replacePause) {
		part, err = s.readQueue(ctx, req, isTheirs)
	}
	switch {
	case !errors.Is(err, queue.ErrNoSession):
		return part, err
	case !isTheirs(): // the queue is about to be opened for a new stay here
		return part, queue.ErrNotOwner
	}
	return queue.Part{Next: req.GetConfirmed()}, nil
}

// readQueue is HandOverPart, without the messages that the session has received from the replica of this store.
func (s *Sender) readQueue(ctx context.Context, req *clusterpb.PullRequest, isTheirs func() bool) (queue.Part, error) {
	if upTo := req.GetCopied()[uint64(s.cfg.Store)]; upTo > 0 && req.GetConfirmed() == 0 {
		if err := s.cfg.Queues.DeleteCopied(ctx, SessionOf(req), msgstore.Position(upTo), isTheirs); err != nil {
			return queue.Part{}, err
		}
	}
	return s.cfg.Queues.HandOverPart(ctx, SessionOf(req), req.GetConfirmed(), int(req.GetLimit()), isTheirs)
}

// isDrained reports whether the queue had nothing left to hand over.
func isDrained(p queue.Part) bool {
	return len(p.Entries) == 0 && len(p.Inbound) == 0 && len(p.DedupKeys) == 0 && !p.More
}

// OwnedUntil returns the index at which a node ceased to own the session, for its latest stay that is
// still a source.
func OwnedUntil(s *state.Session, node message.NodeID) (until uint64) {
	for _, src := range s.Sources {
		if src.Node == node {
			until = max(until, src.Until)
		}
	}
	return until
}
