package replica

import (
	"bytes"
	"context"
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

// Entries of Config.Dir.
const (
	// FetchedDir is the replica of this node's own store, from the end of its transfer until it has replaced the store.
	FetchedDir = "fetched"
	// uncomparedFile exists while the store may have answered batches that no holder has been compared with. If such a store
	// turns out to be outdated, replacing it would lose messages.
	uncomparedFile = "alone"
)

// fetchRetry is the pause after a failed transfer of the replica.
const fetchRetry = 2 * time.Second

// checkStore reports whether the store may be used and may replace the replica. It asks the holder once. If the holder
// cannot be reached, only the metadata can show that the store is outdated, and the node then waits for the holder.
func (o *Primary) checkStore(ctx context.Context, record state.Replica) bool {
	isOutdated := o.stream != nil && o.stream.isOutdated.Load()
	if !isOutdated && o.comparedBy != record.Holder && o.cfg.isMember(record.Holder) && !o.cfg.Metadata.IsGivenUp() {
		var err error
		if isOutdated, err = o.compareWithHolders(ctx, record); err != nil {
			l := o.cfg.Store.Lineage()
			return record.Copied == 0 || record.Store == uint64(l.Store) && record.Copied <= uint64(l.Copied)
		}
		if !isOutdated {
			o.comparedBy = record.Holder
			o.isVerified.Store(true)
		}
	}
	if isOutdated {
		o.markOutdated()
	}
	return !isOutdated
}

// markOutdated keeps the store and its spools from having any effect until they are replaced.
func (o *Primary) markOutdated() {
	o.gate.close()
	o.cfg.Port.StopSending()
	o.isOutdated.Store(true)
}

// compareStore asks a holder whether the store is outdated. It waits for the answer, however slow the holder is, or until the
// connection fails. Only the first comparison is made without a link, which has had no time to come up then.
func (o *Primary) compareStore(ctx context.Context, holder message.NodeID) (bool, error) {
	wasUp := o.cfg.Port.IsUp(holder)
	if o.checked.IsClosed() && !wasUp {
		return false, errHolderDown
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // a link notices a dead host sooner than a call does
		defer cancel()
		cadence.Await(ctx, commitPoll, func() bool { return wasUp || o.cfg.Port.IsUp(holder) })
		cadence.Await(ctx, commitPoll, func() bool { return !o.cfg.Port.IsUp(holder) })
	}()
	_, isOutdated, err := o.callHold(ctx, holder, &clusterpb.HoldRequest{})
	return isOutdated, err
}

// callHold adds the lineage of the store to a request. isOutdated says that the replica has messages that the store has lost.
func (o *Primary) callHold(ctx context.Context, holder message.NodeID, req *clusterpb.HoldRequest) (resp *clusterpb.HoldResponse, isOutdated bool, err error) {
	conn, err := o.awaitConn(ctx, holder)
	if err != nil {
		return nil, false, err
	}
	l := o.cfg.Store.Lineage()
	req.Store, req.Copied = uint64(l.Store), uint64(l.Copied)
	resp, err = clusterpb.NewReplicaServiceClient(conn).Hold(ctx, req)
	o.recordFence(resp.GetFence())
	return resp, uint64(o.cfg.Store.Lineage().Copied) < resp.GetRequired(), err
}

// awaitConn is Port.Conn for a node that may be starting, whose port has not learned the members yet.
func (o *Primary) awaitConn(ctx context.Context, holder message.NodeID) (conn *grpc.ClientConn, err error) {
	cadence.Await(ctx, commitPoll, func() bool {
		conn, err = o.cfg.Port.Conn(ctx, holder)
		return !errors.Is(err, peer.ErrUnknownNode) || !o.cfg.isMember(holder)
	})
	return conn, err
}

// compareWithHolders is compareStore for a record. After a start during a change of holder, the new holder may have
// nothing to compare with, so the former one is asked too.
func (o *Primary) compareWithHolders(ctx context.Context, record state.Replica) (bool, error) {
	isOutdated, err := o.compareStore(ctx, record.Holder)
	if err != nil || isOutdated || record.FormerHolder == 0 || o.isVerified.Load() {
		return isOutdated, err
	}
	return o.compareStore(ctx, record.FormerHolder)
}

// markUncompared reports whether uncomparedFile is on the disk. If it cannot be written, neither can a batch.
func (o *Primary) markUncompared() bool {
	if !o.isUncompared {
		err := atomicfile.MkdirAll(o.cfg.FS, o.cfg.Dir, 0o750)
		o.isUncompared = err == nil && atomicfile.Replace(o.cfg.FS, o.cfg.FS.PathJoin(o.cfg.Dir, uncomparedFile), nil) == nil
	}
	return o.isUncompared
}

// unmarkUncompared ignores errors, because a file that stays only makes a later recovery ask for the operator.
func (o *Primary) unmarkUncompared() {
	if o.isUncompared {
		_ = o.cfg.FS.Remove(o.cfg.FS.PathJoin(o.cfg.Dir, uncomparedFile))
		_ = atomicfile.SyncDir(o.cfg.FS, o.cfg.Dir)
	}
	o.isUncompared = false
}

// IsRecovering reports whether the store has lost messages, and is therefore about to be replaced.
func (o *Primary) IsRecovering() bool { return o.isOutdated.Load() }

// recoverStore fetches the replica in place of an outdated store, unless the store has messages of its own. It tries until
// ctx ends, because the holder has the only copy of some messages.
func (o *Primary) recoverStore(ctx context.Context) {
	if o.stopStream(); o.unmatched != nil {
		o.matchFence(ctx)
		return
	}
	if !cadence.Await(ctx, fetchRetry, o.unmarkInStep) { // the file describes the store that is lost
		return
	}
	record, _ := o.cfg.Metadata.Replica(o.cfg.Self)
	holder := o.cfg.nameOf(record.Holder)
	if !o.cfg.Store.NeedsRepair() && o.mayHaveOwnMessages(record) {
		o.markUncompared() // the next process has to refuse too
		o.cfg.Host.OnDiverged(holder)
		return
	}
	o.cfg.Logger.Warn("the message store is damaged, empty or older than its second copy; replacing it with the copy", "holder", holder)
	isExact, err := o.fetchFrom(ctx, record.Holder)
	if errors.Is(err, ErrNoReplica) {
		isExact, err = o.fetchFrom(ctx, record.FormerHolder)
	}
	if err == nil || errors.Is(err, ErrNoReplica) { // without a replica, the next start continues with what the store has
		o.cfg.Host.OnFetched(isExact)
	}
}

// fetchFrom repeats fetchReplica until it succeeds, ctx ends, or the result is ErrNoReplica.
func (o *Primary) fetchFrom(ctx context.Context, holder message.NodeID) (isExact bool, err error) {
	for o.cfg.isMember(holder) && !o.cfg.Metadata.IsGivenUp() {
		pause := fetchRetry
		switch isExact, err := fetchReplica(ctx, &o.cfg, holder, nil); {
		case err == nil:
			return isExact, nil
		case status.Code(err) == codes.NotFound:
			return false, ErrNoReplica
		case errors.Is(err, peer.ErrUnknownNode): // this node is still starting
			pause = commitPoll
		case ctx.Err() == nil:
			o.cfg.Logger.Warn("could not fetch the second copy of the message store; retrying", "holder", o.cfg.nameOf(holder), "error", err)
		}
		if !cadence.Pause(ctx, pause) {
			return false, ctx.Err()
		}
	}
	return false, ErrNoReplica
}

// mayHaveOwnMessages reports whether an outdated store may have acknowledged messages that the replica has never had. An
// earlier state of the same store has none, unless it has been used since it was put back.
func (o *Primary) mayHaveOwnMessages(record state.Replica) bool {
	isUnchanged := !o.isUncompared && !o.isLatest
	if isUnchanged && record.Store == uint64(o.cfg.Store.Lineage().Store) {
		return false
	}
	hasMessages, err := o.cfg.Store.HasMessages()
	return hasMessages || err != nil
}

// fetchReplica writes the replica of this node's store to FetchedDir. With a fence, it accepts only the replica in that state.
func fetchReplica(ctx context.Context, cfg *Config, holder message.NodeID, fence *clusterpb.Fence) (isExact bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := cfg.Port.Conn(ctx, holder)
	if err != nil {
		return false, err
	}
	stream, err := clusterpb.NewReplicaServiceClient(conn).FetchReplica(ctx, &clusterpb.FetchReplicaRequest{Fence: fence})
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
	h, err := s.findCallersReplica(stream.Context())
	if err != nil {
		return err
	}
	frozen, err := h.freezeForPrimary(req.GetFence())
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
		s.h.ReportFailure(h.node, err)
		return err
	}
	r, _ := cfg.Metadata.Replica(h.node)
	return stream.Send(&clusterpb.FetchReplicaResponse{Exact: cfg.hasCurrentMetadata() && r.Log == frozen.Log && !r.Behind && !r.MayGoAlone})
}

// freezeForPrimary returns the checkpoint for FetchReplica. A primary that names no takeover has lost its store, and takes whatever is left.
func (h *held) freezeForPrimary(fence *clusterpb.Fence) (Frozen, error) {
	f, err := h.freeze(protocol.TakeoverRequested{Purpose: protocol.RestorePrimary})
	if fence != nil && err == nil && !isAtFence(fence, f.Log, f.Position) {
		return Frozen{}, errors.Join(ErrNoReplica, h.cfg.FS.RemoveAll(f.Dir))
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
