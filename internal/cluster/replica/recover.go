package replica

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file compares the store with its replica, and fetches the replica in place of a store that is outdated or superseded.

// FetchedDir is the entry of Config.Dir with the replica of this node's own store, from the end of its transfer until it has
// replaced the store.
const FetchedDir = "fetched"

// fetchRetry is the pause after a failed transfer of the replica.
const fetchRetry = 2 * time.Second

// compareStore asks a holder whether the store is outdated. It waits for the answer, however slow the holder is, or until the
// connection fails. Only the first comparison is made without a link, which has had no time to come up then.
func (p *Primary) compareStore(ctx context.Context, holder message.NodeID) protocol.Compared {
	port := p.cfg.Port
	wasUp := port.IsUp(holder)
	if p.checked.IsClosed() && !wasUp {
		return protocol.Compared{Holder: holder}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // a link notices a dead host sooner than a call does
		defer cancel()
		port.Changes().Await(ctx, func() bool { return wasUp || port.IsUp(holder) })
		port.Changes().Await(ctx, func() bool { return !port.IsUp(holder) })
	}()
	req := &clusterpb.HoldRequest{}
	if p.state.Load().MayKeepStore() {
		req.FirstPosition = uint64(p.firstPosition)
	} else if !p.checked.IsClosed() {
		req.InStepAt = uint64(p.firstPosition)
	}
	resp, err := p.callHold(ctx, holder, req)
	return protocol.Compared{Holder: holder, IsAnswered: err == nil, Required: msgstore.Position(resp.GetRequired())}
}

// callHold adds the lineage of the store to a request, and learns of a takeover.
func (p *Primary) callHold(ctx context.Context, holder message.NodeID, req *clusterpb.HoldRequest) (*clusterpb.HoldResponse, error) {
	conn, err := p.awaitConn(ctx, holder)
	if err != nil {
		return nil, err
	}
	l := p.cfg.Store.Lineage()
	req.Store, req.Copied = uint64(l.Store), uint64(l.Copied)
	req.FormerNode = p.formerID()
	resp, err := clusterpb.NewReplicaServiceClient(conn).Hold(ctx, req)
	if err != nil {
		return nil, err
	}
	t := takeoverFromPB(resp.GetFence())
	p.reportTakeover(t)
	lacksTail := req.GetFirstPosition() != 0 && req.GetFirstPosition() < uint64(t.Position)
	p.isTailSafe.Store(req.GetLog() != 0 || !lacksTail)
	return resp, nil
}

// awaitConn is Port.Conn for a node that may be starting, whose port has not learned the members yet.
func (p *Primary) awaitConn(ctx context.Context, holder message.NodeID) (conn *grpc.ClientConn, err error) {
	if p.needsFormerHolder() {
		return p.dialFormerHolder(ctx)
	}
	p.await(ctx, func() bool {
		conn, err = p.cfg.Port.Conn(ctx, holder)
		return !errors.Is(err, peer.ErrUnknownNode) || !p.cfg.Metadata.IsMember(holder)
	})
	return conn, err
}

// fetchStore fetches the replica in place of an outdated store. It tries until ctx ends, because the holder has the only copy of
// some messages.
func (p *Primary) fetchStore(ctx context.Context, holder message.NodeID) protocol.Fetched {
	p.cfg.Logger.Warn("the message store is damaged, empty or older than its second copy; replacing it with the copy", "holder", p.cfg.Metadata.NameOf(holder))
	for p.cfg.canAsk(holder) && ctx.Err() == nil {
		isExact, err := p.fetchReplica(ctx, holder, nil)
		if result := p.finishFetch(ctx, holder, err); result == protocol.FetchComplete || result == protocol.FetchMissing {
			return protocol.Fetched{Holder: holder, Result: result, IsExact: isExact}
		}
	}
	return protocol.Fetched{Holder: holder, Result: protocol.FetchMissing}
}

// finishFetch returns the result of one attempt. It pauses after a failure that another attempt may overcome.
func (p *Primary) finishFetch(ctx context.Context, holder message.NodeID, err error) protocol.FetchResult {
	switch {
	case err == nil:
		return protocol.FetchComplete
	case status.Code(err) == codes.NotFound:
		return protocol.FetchMissing
	case ctx.Err() == nil:
		p.cfg.Logger.Warn("could not fetch the second copy of the message store; retrying", "holder", p.cfg.Metadata.NameOf(holder), "error", err)
	}
	cadence.Pause(ctx, fetchRetry)
	if !p.cfg.Port.IsUp(holder) {
		return protocol.FetchUnreachable
	}
	return protocol.FetchFailed
}

// fetchReplica writes the replica of this node's store to FetchedDir. With a fence, it accepts only the replica in that state.
func (p *Primary) fetchReplica(ctx context.Context, holder message.NodeID, fence *clusterpb.Fence) (isExact bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cfg := &p.cfg
	conn, err := p.awaitConn(ctx, holder)
	if err != nil {
		return false, err
	}
	stream, err := clusterpb.NewReplicaServiceClient(conn).FetchReplica(ctx, &clusterpb.FetchReplicaRequest{Fence: fence, FormerNode: p.formerID()})
	if err != nil {
		return false, err
	}
	r, dir := &fetchReader{stream: stream}, temporaryPath(cfg, "incoming")
	if err = extractArchive(r, cfg.FS, dir, ctx.Err); err == nil {
		err = prepareFetched(cfg, dir)
	}
	if err == nil {
		err = replaceDirectory(cfg, cfg.FS.PathJoin(cfg.Dir, FetchedDir), dir)
	}
	if err != nil {
		return false, errors.Join(err, cfg.FS.RemoveAll(dir))
	}
	return r.isExact, nil
}

// prepareFetched verifies the logs and the manifest of a received checkpoint, and makes it a store without a tail.
func prepareFetched(cfg *Config, dir string) error {
	r, err := msgstore.OpenReplica(cfg.FS, dir, cfg.Logger)
	if err != nil {
		return err
	}
	defer r.Close()
	return r.MarkComplete()
}

// fetchReader reads the archive in the responses of FetchReplica. It returns io.EOF only after the call has succeeded.
type fetchReader struct {
	stream  clusterpb.ReplicaService_FetchReplicaClient
	unread  []byte
	isExact bool
}

func (r *fetchReader) Read(p []byte) (int, error) {
	for len(r.unread) == 0 {
		resp, err := r.stream.Recv()
		if err != nil {
			return 0, err
		}
		r.unread, r.isExact = resp.GetData(), resp.GetExact()
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

// FetchReplica sends a checkpoint of the caller's replica. The replica stays until the caller has sent its store again.
func (s service) FetchReplica(req *clusterpb.FetchReplicaRequest, stream clusterpb.ReplicaService_FetchReplicaServer) error {
	cfg := &s.h.cfg
	replica, err := s.findReadableReplica(stream.Context(), req.GetFormerNode())
	if err != nil {
		return err
	}
	frozen, err := replica.freezeForPrimary(req.GetFence())
	if errors.Is(err, ErrNoReplica) {
		return status.Error(codes.NotFound, err.Error())
	} else if err != nil {
		return err
	}
	defer func() { _ = cfg.FS.RemoveAll(frozen.Dir) }() // the next start deletes what is left
	headers, _, err := listFiles(cfg.FS, frozen.Dir)
	if err != nil {
		return err
	}
	if err := writeArchive(limitRate(stream.Context(), fetchWriter{stream}, cfg.Host.Settings), cfg.FS, frozen.Dir, headers); err != nil {
		s.h.ReportFailure(replica.node, err)
		return err
	}
	r, _ := cfg.Metadata.Replica(replica.node)
	return stream.Send(&clusterpb.FetchReplicaResponse{Exact: cfg.hasCurrentMetadata() && r.Log == frozen.Log && !r.Behind && !r.MayGoAlone})
}

// freezeForPrimary returns the checkpoint for FetchReplica. A primary that names no takeover has lost its store, and takes whatever is left.
func (r *storedReplica) freezeForPrimary(fence *clusterpb.Fence) (Frozen, error) {
	f, err := r.freeze(protocol.TakeoverRequested{Purpose: protocol.RestorePrimary})
	if fence != nil && err == nil && !isAtFence(fence, f.Log, f.Position) {
		return Frozen{}, errors.Join(ErrNoReplica, r.cfg.FS.RemoveAll(f.Dir))
	}
	return f, err
}

// fetchWriter sends each write as a response.
type fetchWriter struct {
	stream clusterpb.ReplicaService_FetchReplicaServer
}

func (w fetchWriter) Write(p []byte) (int, error) {
	// gRPC may use the message after Send has returned.
	if err := w.stream.Send(&clusterpb.FetchReplicaResponse{Data: bytes.Clone(p)}); err != nil {
		return 0, err
	}
	return len(p), nil
}

// The remaining functions make the store equal to a replica that was taken over. Clients may have repeated their unanswered requests on
// other nodes, so the store must have exactly those requests that the replica had.

// matchReplica fetches the tail of the replica, or all of it if that is not enough.
func (p *Primary) matchReplica(ctx context.Context, a protocol.MatchReplica) protocol.Fetched {
	fetched := protocol.Fetched{Holder: a.Holder}
	switch {
	case a.IsUrgent:
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		if p.replaceTail(ctx, a.Holder, a.Takeover) != nil {
			fetched.Result = protocol.FetchFailed
		}
	case !p.cfg.Metadata.IsMember(a.Holder) && !p.needsFormerHolder():
		fetched.Result = protocol.FetchMissing
	default:
		err := p.replaceTail(ctx, a.Holder, a.Takeover)
		if errors.Is(err, msgstore.ErrOtherBase) {
			p.cfg.Logger.Warn("fetching the whole second copy of the message store", "reason", err)
			_, err = p.fetchReplica(ctx, a.Holder, takeoverToPB(a.Takeover))
		}
		fetched.Result = p.finishFetch(ctx, a.Holder, err)
	}
	return fetched
}

// replaceTail asks the holder only if the store cannot go back to the position of the takeover by itself.
func (p *Primary) replaceTail(ctx context.Context, holder message.NodeID, t Takeover) error {
	if p.cfg.Store.DropTail(t.Position) == nil {
		return nil
	}
	ctx, end := p.tailLimit.Begin(ctx, requestTimeout)
	defer end()
	conn, err := p.awaitConn(ctx, holder)
	if err != nil {
		return err
	}
	resp, err := clusterpb.NewReplicaServiceClient(conn).FetchTail(ctx, &clusterpb.FetchTailRequest{Fence: takeoverToPB(t), FormerNode: p.formerID()})
	if err != nil {
		return err
	}
	return p.cfg.Store.ReplaceTail(resp.GetTail())
}

// offerTail returns a new takeover if the replica is ahead of a starting store, which then fetches the tail. After a power failure,
// only the holder has the last deletions. The caller has locked control.
func (r *storedReplica) offerTail(store msgstore.Position) Takeover {
	if f := r.follower.Load(); f != nil {
		f.storeDeferred()
	}
	unlock := lock(r.disk)
	view, err := r.readView()
	unlock()
	if err != nil || view.Replica.Position <= store {
		return Takeover{}
	}
	answer, _ := r.handle(protocol.TakeoverRequested{Purpose: protocol.RestorePrimary}) // nothing in the tail was acknowledged
	return answer.Takeover
}

// FetchTail returns the last writes of the caller's replica.
func (s service) FetchTail(ctx context.Context, req *clusterpb.FetchTailRequest) (*clusterpb.FetchTailResponse, error) {
	replica, err := s.findReadableReplica(ctx, req.GetFormerNode())
	if err != nil {
		return nil, err
	}
	defer lock(replica.disk)()
	switch err := replica.open(); {
	case isMissing(err):
		return replica.fetchLastWrites(req.GetFence())
	case err == nil && !isAtFence(req.GetFence(), replica.replica.Progress().Log, replica.replica.Position()):
		return nil, status.Error(codes.NotFound, ErrNoReplica.Error())
	case err != nil:
		return nil, err
	}
	tail, err := replica.replica.ReadTail()
	return &clusterpb.FetchTailResponse{Tail: tail}, err
}

// fetchLastWrites is FetchTail after the replica was deleted.
func (r *storedReplica) fetchLastWrites(fence *clusterpb.Fence) (*clusterpb.FetchTailResponse, error) {
	last, err := r.loadLastWrites()
	if kept := takeoverFromPB(last.GetFence()); err != nil || !isAtFence(fence, kept.Log, kept.Position) {
		return nil, status.Error(codes.NotFound, ErrNoReplica.Error())
	}
	return &clusterpb.FetchTailResponse{Tail: last.GetTail()}, nil
}

func isAtFence(f *clusterpb.Fence, log uint64, p msgstore.Position) bool {
	return protocol.IsSameSeries(f.GetLog(), log) && f.GetPosition() == uint64(p)
}

// A node that has lost its metadata has a new id, and knows no member. If its store has crashed in step, it still has to compare that
// store with the replica before it uses it. So the store has a file that says where to ask.

// holderFile has a pairing as JSON.
const holderFile = "holder"

// pairing names a primary and its holder.
type pairing struct {
	Primary, Holder message.NodeID
	Name, Address   string // of the holder
}

func (p *Primary) holderPath() string { return p.cfg.FS.PathJoin(p.cfg.Dir, holderFile) }

func (p *Primary) loadPairing(o protocol.Opening) {
	content, err := atomicfile.Read(p.cfg.FS, p.holderPath())
	if err != nil || json.Unmarshal(content, &p.stored) != nil {
		p.stored = pairing{}
	}
	if p.stored.Primary != p.cfg.Self && o.InStepLog != 0 && !o.IsSealed {
		p.former = p.stored
	}
}

// storePairing brings the file up to date. After a failure, the next call tries again.
func (p *Primary) storePairing() {
	record, _ := p.cfg.Metadata.Replica(p.cfg.Self)
	holder, ok := p.cfg.Metadata.Member(record.Holder)
	if !ok {
		return
	}
	present := pairing{p.cfg.Self, holder.ID, holder.Name, holder.Address}
	if present == p.stored {
		return
	}
	content, err := json.Marshal(present)
	if err == nil && atomicfile.MkdirAll(p.cfg.FS, p.cfg.Dir, 0o750) == nil && atomicfile.Replace(p.cfg.FS, p.holderPath(), content) == nil {
		p.stored = present
	}
}

// HasCrashedUnderOtherID reports whether the last user of the store has crashed in step, and had other metadata than this process.
func (p *Primary) HasCrashedUnderOtherID() bool { return p.former.Holder != 0 }

// needsFormerHolder reports whether that crash still keeps the store from being used.
func (p *Primary) needsFormerHolder() bool {
	return p.HasCrashedUnderOtherID() && !p.checked.IsClosed()
}

// addFormerHolder replaces the missing record in a view. Nothing is known about the replica, except who holds it.
func (p *Primary) addFormerHolder(v *protocol.PrimaryView) {
	v.Record = state.Replica{Holder: p.former.Holder, Behind: true, MayGoAlone: true}
	v.HasFormerHolder, v.CanAskHolder = true, true
}

// dialFormerHolder returns a connection that ends with ctx. Whichever node has the address now can answer, because it may have lost its
// metadata too.
func (p *Primary) dialFormerHolder(ctx context.Context) (*grpc.ClientConn, error) {
	conn, _, err := p.cfg.Port.DialAddress(ctx, p.former.Address)
	if err == nil {
		context.AfterFunc(ctx, func() { _ = conn.Close() })
	}
	return conn, err
}

// formerID returns the value of the field former_node in a request.
func (p *Primary) formerID() uint64 {
	if !p.needsFormerHolder() {
		return 0
	}
	return uint64(p.former.Primary)
}
