package replica

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// This file has the steps before the gate opens.

// inStepFile names a log whose holder has every batch that the store has answered. It is deleted before the gate opens. A
// store without it may have been alone, like that of an older version, so it never drops a write.
const inStepFile = "in-step"

func (o *Primary) inStepPath() string { return o.cfg.FS.PathJoin(o.cfg.Dir, inStepFile) }

// markInStep writes inStepFile. The gate is closed, and the holder has all groups that were answered without it.
func (o *Primary) markInStep() {
	if o.inStepLog == o.stream.id {
		return
	}
	o.sentLog, o.isUnmarked = o.stream.id, false
	if writeLogID(o.cfg.FS, o.inStepPath(), o.stream.id) == nil { // the next update tries again
		o.inStepLog = o.stream.id
	}
}

// unmarkInStep reports whether inStepFile is gone from the disk.
func (o *Primary) unmarkInStep() bool {
	if !o.isUnmarked {
		err := o.cfg.FS.Remove(o.inStepPath())
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			err = atomicfile.SyncDir(o.cfg.FS, o.cfg.Dir)
		}
		o.inStepLog, o.isUnmarked = 0, err == nil || errors.Is(err, fs.ErrNotExist)
	}
	return o.isUnmarked
}

// mayGoAlone reports whether this node has to answer batches even if it can reach neither the holder nor a majority. Of two
// members, neither has a majority without the other.
func (o *Primary) mayGoAlone() bool {
	return o.cfg.Host.Settings().ServesAlone || len(o.cfg.Metadata.Members()) <= 2 || o.cfg.Metadata.IsGivenUp()
}

// leaveLog reports whether the store may stop waiting for the holder. It opens the gate if that needs no majority. In the other
// case the metadata has any fence, and refuses Behind until this node has seen it.
func (o *Primary) leaveLog(ctx context.Context, record state.Replica) bool {
	mayGoAlone := o.mayGoAlone()
	if o.inStepLog != 0 && (mayGoAlone || record.MayGoAlone) && (!o.askHolder(ctx, record.Holder) || !o.checkFence(record)) {
		return false
	}
	if mayGoAlone {
		o.goAlone()
	}
	return true
}

// stallMemory is how long after a stall a failure of the log may be a result of it.
const stallMemory = 15 * time.Second

// noticeStall reports whether the process has stalled since the last call, or has disconnected because its disk hangs.
func (o *Primary) noticeStall() bool {
	n := o.cfg.Stalls.Count()
	if n == o.stalls && !o.cfg.Port.IsIsolated() {
		return false
	}
	o.stalls, o.stalledAt = n, time.Now()
	return true
}

// askHolder tells the holder that this node is about to go alone, and learns of a fence. It reports whether the attempt
// counts: a failure says nothing about the holder if this process has stalled meanwhile, or is stopping.
func (o *Primary) askHolder(ctx context.Context, holder message.NodeID) bool {
	limit := min(o.cfg.Host.Settings().Timeout/4, callTimeout) // clients are waiting, and the holder has probably failed
	if o.noticeStall(); time.Since(o.stalledAt) < stallMemory {
		limit = requestTimeout
	}
	asking, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	o.recordFence(o.callLeaveLog(asking, holder))
	return !o.noticeStall() && ctx.Err() == nil
}

// callLeaveLog returns nil if there is no fence or no answer. It makes a new connection, because an old one may fail for a reason that has passed.
func (o *Primary) callLeaveLog(ctx context.Context, holder message.NodeID) *clusterpb.Fence {
	address, ok := o.cfg.Port.Address(holder)
	if !ok {
		return nil
	}
	conn, _, err := o.cfg.Port.DialAddress(ctx, address)
	if err != nil {
		return nil
	}
	defer func() { _ = conn.Close() }()
	resp, _ := clusterpb.NewReplicaServiceClient(conn).LeaveLog(ctx, &clusterpb.LeaveLogRequest{Log: o.inStepLog})
	return resp.GetFence()
}

// goAlone opens the gate although the store has a replica.
func (o *Primary) goAlone() {
	if (o.isLatest || o.markUncompared()) && o.unmarkInStep() {
		o.gate.open()
	}
}

// openWithoutReplica opens the gate of a store for which the metadata has no record. Outdated metadata may get one later.
func (o *Primary) openWithoutReplica() {
	if !o.isLatest && len(o.cfg.Metadata.Members()) > 1 {
		o.markUncompared()
	}
	if o.unmarkInStep() {
		o.gate.open()
	}
}
