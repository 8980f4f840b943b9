package mixed

import (
	"context"
	"errors"
	"math/rand/v2"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// transferClient uses the old calls if a node answers that it does not know the new ones.
type transferClient struct {
	clusterpb.TransferServiceClient

	a    *Adapter
	node message.NodeID
	old  clusterpb.ClusterServiceClient
}

// NewTransferClient is cluster.Config.NewTransferClient.
func (a *Adapter) NewTransferClient(node message.NodeID, conn grpc.ClientConnInterface) clusterpb.TransferServiceClient {
	return transferClient{clusterpb.NewTransferServiceClient(conn), a, node, clusterpb.NewClusterServiceClient(conn)}
}

func isUnknownCall(err error) bool { return status.Code(err) == codes.Unimplemented }

// errOtherVersion makes the owner of a session wait for a source that is down. The owner could not tell which of the source's messages
// it has already fetched from the replica.
var errOtherVersion = status.Error(codes.NotFound, "the node that holds its second copy runs another version; finish the upgrade")

// pullKey identifies the transfer of a queue from an old node.
type pullKey struct {
	node    message.NodeID
	session message.SessionID
}

// ReadQueue makes an old node delete the earlier pages, which the caller has merged.
func (c transferClient) ReadQueue(ctx context.Context, req *clusterpb.ReadQueueRequest, opts ...grpc.CallOption) (*clusterpb.ReadQueueResponse, error) {
	key := pullKey{c.node, handover.SessionOf(req.GetClaim())}
	resp, err := c.TransferServiceClient.ReadQueue(ctx, req, opts...)
	switch {
	case !isUnknownCall(err):
		return resp, err
	case req.GetReplicaOf() != 0:
		return nil, errOtherVersion
	}
	// An old node can reuse sequence numbers, so each transfer has its own run.
	run := ticket.Run(rand.Uint64()>>8 | 1)
	if value, _ := c.a.pulls.LoadAndDelete(key); req.GetAfter() > 0 {
		if run, _ = value.(ticket.Run); run == 0 {
			return nil, queue.ErrChanged
		}
	}
	s, part, err := c.pull(ctx, req.GetClaim(), req.GetAfter(), req.GetLimit())
	if err != nil || part.GetEnded() {
		return &clusterpb.ReadQueueResponse{Ended: part.GetEnded()}, err
	}
	page, err := decodePart(part, ticket.Time(req.GetAfter()), run, c.a.newJob())
	if err != nil {
		return nil, err
	}
	if n := len(s.Sources); n > 0 && s.Sources[n-1].Node == c.node && !s.Sources[n-1].Copied && s.Previous == c.node {
		page.Inbound, page.ConnectedAt = decodeInbound(part), s.Stamp.Time-1 // the connection just before the present one
	}
	if !page.IsLast {
		c.a.pulls.Store(key, run)
	}
	return &clusterpb.ReadQueueResponse{Page: handover.EncodePage(&page)}, nil
}

func (c transferClient) pull(ctx context.Context, claim *clusterpb.Claim, confirmed uint64, limit uint32) (*state.Session, *clusterpb.PullResponse, error) {
	s, ok := c.a.cfg.Meta.Session(handover.SessionOf(claim))
	if !ok || s.Owner != c.a.cfg.Self {
		return nil, nil, queue.ErrNotOwner
	}
	req := &clusterpb.PullRequest{
		Session: &clusterpb.SessionID{Mountpoint: s.ID.Mountpoint, ClientId: s.ID.ClientID}, Epoch: claim.GetEpoch(), Confirmed: confirmed, Limit: limit,
	}
	for _, src := range s.Sources {
		if src.Node == c.node {
			req.Stays = append(req.Stays, src.Epoch.Index)
		}
	}
	part, err := c.old.Pull(ctx, req)
	return s, part, err
}

// DeleteQueue fails for as long as further messages can reach an old node.
func (c transferClient) DeleteQueue(ctx context.Context, req *clusterpb.DeleteQueueRequest, opts ...grpc.CallOption) (*clusterpb.DeleteQueueResponse, error) {
	resp, err := c.TransferServiceClient.DeleteQueue(ctx, req, opts...)
	if !isUnknownCall(err) {
		return resp, err
	}
	_, part, err := c.pull(ctx, req.GetClaim(), 1, 1) // 1 confirms no message; with 0 the node would keep its queue
	if err == nil && (!isEmpty(part) || part.GetUnfinished() || len(part.GetAbsent()) > 0) {
		err = errors.New("the node runs an older version, and may still receive messages for the session")
	}
	return &clusterpb.DeleteQueueResponse{}, err
}

// FlushOutbox has nothing to do on an old node, which sends its messages to the former owner.
func (c transferClient) FlushOutbox(ctx context.Context, req *clusterpb.FlushOutboxRequest, opts ...grpc.CallOption) (*clusterpb.FlushOutboxResponse, error) {
	return orEmpty(c.TransferServiceClient.FlushOutbox(ctx, req, opts...))
}

// ReportTaken reports no jobs for an old node, which cannot open the replica of this one.
func (c transferClient) ReportTaken(ctx context.Context, req *clusterpb.ReportTakenRequest, opts ...grpc.CallOption) (*clusterpb.ReportTakenResponse, error) {
	return orEmpty(c.TransferServiceClient.ReportTaken(ctx, req, opts...))
}

func orEmpty[T any](resp *T, err error) (*T, error) {
	if isUnknownCall(err) {
		return new(T), nil
	}
	return resp, err
}
