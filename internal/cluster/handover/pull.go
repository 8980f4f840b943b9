package handover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// pullQueue fetches the messages of a session from one source, part by part, and removes the source once
// it has deleted its queue. It returns the last state of the source. onAnswer is called for each answer;
// drained reports that the source has no further messages.
func (r *Receiver) pullQueue(ctx context.Context, s *state.Session, src state.Source, onAnswer func(drained bool)) (sourceState, error) {
	stay, importPart := r.describePull(s, src.Node)
	next, err := r.cfg.Queues.ImportProgress(s.ID, importPart)
	if err != nil {
		return sending, err
	}
	for began, end := next, time.Now().Add(r.cfg.Timeout()); ; {
		a, err := r.requestPart(ctx, s, src.Node, next)
		if err != nil {
			return sending, err
		}
		if a.state == ended && r.hasContinuedWithout(s.ID, stay) {
			a.state = deleted
		}
		r.cfg.Queues.MergeHistory(s.ID, a.part.History)
		onAnswer(a.state.isDrained())
		if next > 0 && a.state != ended { // the source has deleted the confirmed messages
			if err := r.cfg.Queues.DeliverWithheld(s.ID, func(n message.NodeID, e message.Epoch) bool { return n == stay.Node && e == stay.Epoch }); err != nil {
				return sending, err
			}
		}
		switch a.state {
		case sending:
		case receiving:
			if time.Now().Before(end) {
				continue // the source has waited before it answered
			}
			return receiving, nil
		case deleted:
			return deleted, r.removeSource(ctx, s, src)
		case spooled, ended, copied:
			return a.state, nil
		}
		importPart.First = next == began
		if err := r.importPart(ctx, s, stay, a.part, &importPart, next); err != nil {
			return sending, err
		}
		next = importPart.Next
	}
}

// describePull returns the last stay of a session on a source, and the description of a pull from there.
func (r *Receiver) describePull(s *state.Session, node message.NodeID) (state.Source, queue.ImportPart) {
	stay := lastStay(s, node)
	return stay, queue.ImportPart{
		Source: stay.Node, Epoch: stay.Epoch, FirstStay: firstOfSeveralStays(s, node), Since: s.Since, SeveralSources: len(s.Sources) > 1,
		Inbound: stay == s.Sources[len(s.Sources)-1] && stay.Node == s.Previous && !stay.Copied,
		Earlier: slices.Index(s.Sources, stay) < slices.Index(s.Sources, lastStay(s, r.cfg.Self)),
	}
}

// reimportPause is the time after a failed import until the queue is opened again.
const reimportPause = 250 * time.Millisecond

// importPart stores the part that begins at the sequence number from, and advances pull.
func (r *Receiver) importPart(ctx context.Context, s *state.Session, stay state.Source, part queue.Part, pull *queue.ImportPart, from uint64) error {
	pull.From, pull.Next = from, max(part.Next, 1) // a part may consist of inbound identifiers only
	// The client may be told meanwhile to discard its messages in flight.
	if now, ok := r.cfg.Metadata.Session(s.ID); ok {
		pull.SendAsNew = now.HasForgotten(stay)
	}
	err := r.cfg.Queues.Import(ctx, s.ID, part, *pull)
	if errors.Is(err, queue.ErrPartlyImported) {
		pull.Next, err = r.cfg.Queues.ImportProgress(s.ID, *pull)
		return err
	}
	if err != nil {
		r.cfg.Go(func() { // opening starts another transfer, which fails as well while the store refuses messages
			if cadence.Pause(r.ctx, reimportPause) {
				r.openIfExpected(s.ID)
			}
		})
		return err
	}
	r.moved.Add(len(part.Entries))
	return nil
}

func (r *Receiver) newRequest(s *state.Session, confirmed uint64) *clusterpb.PullRequest {
	return &clusterpb.PullRequest{
		Session: &clusterpb.SessionID{Mountpoint: s.ID.Mountpoint, ClientId: s.ID.ClientID},
		Epoch:   s.Epoch.Index, Confirmed: confirmed, Limit: uint32(r.cfg.PartSize), Copied: listCopied(s),
	}
}

// requestPart confirms the messages before the sequence number confirmed, and returns the next answer of
// the source. It calls again if the connection had failed unnoticed.
func (r *Receiver) requestPart(ctx context.Context, s *state.Session, node message.NodeID, confirmed uint64) (answer, error) {
	if node == r.cfg.Self { // the session has returned to this node, which still has the queue
		result, absent := r.cfg.awaitMarks(ctx, OwnedUntil(s, node))
		return answer{state: result, absent: absent}, ctx.Err()
	}
	req := r.newRequest(s, confirmed)
	req.Stays = listStays(s, node)
	resp, err := r.cfg.Client(node).Pull(ctx, req)
	if status.Code(err) == codes.Unavailable && r.cfg.isReachable(node) {
		resp, err = r.cfg.Client(node).Pull(ctx, req)
	}
	if err != nil {
		return answer{}, err
	}
	return decodeAnswer(resp)
}

// removeSource removes a source that has deleted its queue from the session. It is no error if the session has ended
// or has another registration.
func (r *Receiver) removeSource(ctx context.Context, s *state.Session, src state.Source) error {
	_, err := r.cfg.Metadata.RemoveSource(ctx, s.ID, src)
	if err != nil && !errors.Is(err, state.ErrStaleEpoch) && !errors.Is(err, state.ErrNoSession) && !errors.Is(err, state.ErrSuperseded) {
		return fmt.Errorf("could not record in the metadata that a queue has finished moving: %w", err)
	}
	if stay, pull := r.describePull(s, src.Node); stay == src { // the progress is stored for the last stay
		r.cfg.Queues.DeleteImportProgress(s.ID, pull)
	}
	return nil
}
