package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/search"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

const (
	// disconnectWorkers is how many sessions are ended at once: as deletions
	// they share the entries of the metadata's log.
	disconnectWorkers = 256
	// progressInterval is the least time between two reports.
	progressInterval = 500 * time.Millisecond
)

func (ss sessionService) DisconnectSessions(req *pb.DisconnectSessionsRequest, stream grpc.ServerStreamingServer[pb.DisconnectSessionsResponse]) error {
	switch {
	case len(req.GetClientIds()) > 0 && req.GetCount() > 0:
		return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "specify either client ids or a count, not both", "argument", "count")
	case len(req.GetClientIds()) == 0 && req.GetCount() == 0:
		return missing("count", "specify client ids or a count")
	case slices.Contains(req.GetClientIds(), ""):
		return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "a client id is empty", "argument", "client-ids")
	case slices.Contains(req.GetExcludeClientIds(), ""):
		return invalidArgument("filter-client-ids", "an excluded client id is empty")
	case len(req.GetClientIds()) > 0 && len(req.GetNodes())+len(req.GetExcludeClientIds()) > 0:
		return invalidArgument("client-ids", "nodes and excluded client ids apply only to a count; list only the clients to disconnect")
	}
	b := &batch{s: ss.s, req: req, send: newProgress(stream)}
	err := b.run(stream.Context())
	if err != nil {
		return b.send.end(nil, err)
	}
	return b.send.end(&pb.DisconnectSessionsResponse{Event: &pb.DisconnectSessionsResponse_Result{Result: b.result}, Failures: b.result.GetFailures()}, nil)
}

// batch is one call of DisconnectSessions.
type batch struct {
	s    *Server
	req  *pb.DisconnectSessionsRequest
	send *progress[pb.DisconnectSessionsResponse]

	mu         sync.Mutex // guards the fields below
	result     *pb.DisconnectResult
	done       uint64
	reportedAt time.Time
}

func (b *batch) run(ctx context.Context) error {
	b.result = &pb.DisconnectResult{}
	if ids := b.req.GetClientIds(); len(ids) > 0 {
		ids = slices.Compact(slices.Sorted(slices.Values(ids)))
		all := make([]message.SessionID, len(ids))
		for i, id := range ids {
			all[i] = message.SessionID{Mountpoint: b.req.GetMountpoint(), ClientID: id}
		}
		return b.disconnect(ctx, all)
	}
	nodes, err := b.targetNodes()
	if err != nil {
		return err
	}
	for _, node := range nodes {
		left := uint64(b.req.GetCount()) - min(b.countChosen(), uint64(b.req.GetCount()))
		if left == 0 {
			break
		}
		if node == "" {
			err = b.disconnectAny(ctx, left)
		} else {
			err = b.disconnectOnNode(ctx, node, left)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// countChosen counts the sessions that were chosen so far.
func (b *batch) countChosen() uint64 { return b.result.GetDisconnected() + b.result.GetFailed() }

// targetNodes returns the names of the members to act on, "" for this one, which is
// the first.
func (b *batch) targetNodes() ([]string, error) {
	var others []string
	if !b.req.GetLocalOnly() {
		others = b.s.cfg.Peers.DataNames()
	}
	asked := b.req.GetNodes()
	if len(asked) == 0 || b.req.GetLocalOnly() {
		return append([]string{""}, others...), nil
	}
	var out []string
	for _, n := range slices.Compact(slices.Sorted(slices.Values(asked))) {
		switch {
		case n == b.s.cfg.Name:
			out = slices.Insert(out, 0, "")
		case slices.Contains(b.s.cfg.Peers.Names(), n):
			out = append(out, n)
		default:
			return nil, newUnknownNodeError(n)
		}
	}
	return out, nil
}

// disconnectAny ends up to count connected sessions of this node.
func (b *batch) disconnectAny(ctx context.Context, count uint64) error {
	excluded := map[string]bool{}
	for _, id := range b.req.GetExcludeClientIds() {
		excluded[id] = true
	}
	var ids []message.SessionID
	err := b.s.cfg.Sessions.Each(ctx, search.Scope{
		Mountpoint: new(b.req.GetMountpoint()),
		Accept:     func(id message.SessionID) bool { return !excluded[id.ClientID] },
	}, func(s *session.Info) bool {
		if s.State == queue.Online && s.ID.Mountpoint == b.req.GetMountpoint() && !excluded[s.ID.ClientID] {
			ids = append(ids, s.ID)
		}
		return true
	})
	if err != nil {
		return err
	}
	rand.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	return b.disconnect(ctx, ids[:min(uint64(len(ids)), count)])
}

// disconnect ends these sessions, several at once.
func (b *batch) disconnect(ctx context.Context, ids []message.SessionID) error {
	b.result.DeletedJobs += b.s.previewDisconnects(ctx, ids, b.req.GetCleanup())
	total := b.done + uint64(len(ids))
	next := make(chan message.SessionID)
	var wg sync.WaitGroup
	for range min(disconnectWorkers, len(ids)) {
		wg.Go(func() {
			for id := range next {
				b.disconnectOne(ctx, id)
				b.reportProgress(1, total)
			}
		})
	}
	defer wg.Wait()
	defer close(next)
	for _, id := range ids {
		select {
		case next <- id:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (b *batch) disconnectOne(ctx context.Context, id message.SessionID) {
	owner := b.s.cfg.Owners.Owner(id)
	found := owner != ""
	var res *pb.DisconnectSessionResponse
	var err error
	if !b.req.GetValidateOnly() {
		res, err = b.s.cfg.Owners.Disconnect(ctx, &pb.DisconnectSessionRequest{ClientId: id.ClientID, Mountpoint: id.Mountpoint, Cleanup: b.req.GetCleanup()})
	} else {
		res, err = b.s.planDisconnect(ctx, id, b.req.GetCleanup())
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.result
	switch {
	case err != nil:
		if r.Failed++; r.GetFailed() == 1 {
			r.Failures = append(r.Failures, &pb.NodeFailure{Node: owner, Message: fmt.Sprintf("%s: %v", id, err)})
		}
	case !res.GetDisconnected() && !res.GetCleaned() && !found:
		r.UnknownClientIds = append(r.UnknownClientIds, id.ClientID)
		slices.Sort(r.UnknownClientIds)
	}
	if res.GetDisconnected() {
		r.Disconnected++
	}
	if res.GetCleaned() {
		r.Cleaned++
	}
}

// reportProgress sends the progress of n more sessions of total, at intervals.
func (b *batch) reportProgress(n, total uint64) {
	b.mu.Lock()
	b.done += n
	done, now := b.done, time.Now()
	due := now.Sub(b.reportedAt) >= progressInterval || done == total
	if due {
		b.reportedAt = now
	}
	b.mu.Unlock()
	if due {
		b.send.progress(&pb.DisconnectSessionsResponse{Event: &pb.DisconnectSessionsResponse_Progress{
			Progress: &pb.DisconnectProgress{Done: done, Total: total},
		}})
	}
}

// disconnectOnNode lets another member end up to count of its sessions.
func (b *batch) disconnectOnNode(ctx context.Context, node string, count uint64) error {
	res, err := b.callNode(ctx, node, count)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.result
	if err != nil {
		r.Failures = append(r.Failures, &pb.NodeFailure{Node: node, Message: status.Convert(err).Message()})
		return nil
	}
	r.Disconnected += res.GetDisconnected()
	r.Cleaned += res.GetCleaned()
	r.DeletedJobs += res.GetDeletedJobs()
	r.Failed += res.GetFailed()
	for _, f := range res.GetFailures() {
		f.Node = node
		r.Failures = append(r.Failures, f)
	}
	return nil
}

func (b *batch) callNode(ctx context.Context, node string, count uint64) (*pb.DisconnectResult, error) {
	conn, err := b.s.cfg.Peers.Conn(ctx, node)
	if err != nil {
		return nil, err
	}
	stream, err := pb.NewSessionServiceClient(conn).DisconnectSessions(ctx, &pb.DisconnectSessionsRequest{
		Count: uint32(count), ExcludeClientIds: b.req.GetExcludeClientIds(), Mountpoint: b.req.GetMountpoint(),
		Cleanup: b.req.GetCleanup(), ValidateOnly: b.req.GetValidateOnly(), LocalOnly: true,
	})
	if err != nil {
		return nil, err
	}
	before := b.done
	for {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil, errors.New("the response ended without a result")
		}
		if err != nil {
			return nil, err
		}
		if p := resp.GetProgress(); p != nil {
			b.reportProgress(before+p.GetDone()-b.done, before+p.GetTotal())
		}
		if r := resp.GetResult(); r != nil {
			return r, nil
		}
	}
}
