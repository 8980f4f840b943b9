package replica

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// updateInterval is the time between two updates when nothing wakes the Primary.
const updateInterval = 500 * time.Millisecond

// Primary keeps a replica of this node's message store on another node. Its exported methods may be called from any goroutine.
type Primary struct {
	cfg       Config
	gate      gate
	woken     chan struct{}
	isLeaving atomic.Bool
	checked   latch.Latch // see AwaitChecked
	// isVerified: a holder has found the store not to be outdated, or this process has recorded the replica.
	isVerified atomic.Bool
	// isOutdated: the holder has messages that the store has lost. The store answers no further batch.
	isOutdated    atomic.Bool
	isSealed      atomic.Bool                     // Seal has succeeded, so the record must stay as it is
	reportedFence atomic.Pointer[clusterpb.Fence] // the last one that a holder has reported
	pauses        *metrics.Counter
	snapshots     *metrics.Counter

	// The fields below belong to Run.
	stream     *stream
	isAttached bool // the gate is the Log of the store
	// isBehind: this process has recorded Behind, and has proposed nothing else since.
	isBehind bool
	// aloneUntil is the last group that may have been answered without the holder.
	aloneUntil msgstore.Position
	// comparedBy is the holder that has found the store not to be outdated.
	comparedBy message.NodeID
	// isUncompared: uncomparedFile exists.
	isUncompared bool
	// isLatest: current metadata has had no record, or has named the holder that found the store not to be outdated. Until
	// then the store answers no batch alone without uncomparedFile.
	isLatest bool
	// inStepLog is the log in inStepFile, or 0. isUnmarked says that the file is known not to exist.
	inStepLog  uint64
	isUnmarked bool
	// firstPosition is that of the store when this process began.
	firstPosition msgstore.Position
	// sentLog is the last log that was current in this process.
	sentLog uint64
	// usedLog is the log of the last fence that was checked. unmatched is that fence if the node has to reopen because of it.
	usedLog   uint64
	unmatched *clusterpb.Fence
	// stalls is the number of stalls at stalledAt.
	stalls    uint64
	stalledAt time.Time
	// idleAt and flushedAt are explained at flushPosition.
	idleAt, flushedAt msgstore.Position
	placement         placement
}

// NewPrimary returns a Primary. If the store has a replica, it answers no batch from now on until Run allows it.
func NewPrimary(cfg Config) *Primary {
	o := &Primary{cfg: cfg, woken: make(chan struct{}, 1), firstPosition: cfg.Store.Lineage().Position}
	o.gate.timeout, o.gate.wake = cfg.Host.Settings().Timeout, o.Wake
	if cfg.Store.NeedsRepair() {
		o.markOutdated()
	}
	o.placement.cfg = &o.cfg
	o.snapshots = cfg.Metrics.Counter("message_store_copy_snapshots", "Number of times that this node sent its whole message store to "+
		"the node that holds the second copy. That can happen after a crash, but not after a planned restart.")
	_, err := cfg.FS.Stat(cfg.FS.PathJoin(cfg.Dir, uncomparedFile))
	o.isUncompared = !errors.Is(err, fs.ErrNotExist)
	o.inStepLog = readLogID(cfg.FS, o.inStepPath())
	if record, ok := cfg.Metadata.Replica(cfg.Self); ok || !o.unmarkInStep() {
		o.continueLog(record.Holder)
		o.attach()
	} else {
		cfg.Store.SetLog(nil)
		o.openWithoutReplica()
		o.checked.Close()
	}
	o.pauses = cfg.Metrics.Counter("message_store_copy_interruptions", "Number of times that the second copy of this node's message store "+
		"stopped being current, for example because the node that holds the copy went down.")
	cfg.Metrics.Gauge("message_store_copy_missing", "The value is 1 while this node should keep a second copy of its message store on "+
		"another node, but that copy is not current.", func() int64 {
		if o.isCopyWanted() && !o.IsCurrent() {
			return 1
		}
		return 0
	})
	return o
}

// Wake makes the Primary look at the links and the metadata now. It does not block.
func (o *Primary) Wake() { latch.Signal(o.woken) }

// IsCurrent reports whether everything that this node has acknowledged is on the disk of the holder too.
func (o *Primary) IsCurrent() bool {
	r, ok := o.cfg.Metadata.Replica(o.cfg.Self)
	g := o.gate.state()
	return ok && !r.Behind && !g.isOpen && g.stream != nil && g.stream.id == r.Log // a previous process may have gone on alone
}

// AcceptsMessages reports whether the store is known to take messages now. It does not while it waits for a holder that is
// late or refuses messages without one, and a store that may be outdated is about to be replaced.
func (o *Primary) AcceptsMessages() bool {
	r, ok := o.cfg.Metadata.Replica(o.cfg.Self)
	isAboutToCompare := ok && !o.isVerified.Load() && o.cfg.Port.IsUp(r.Holder)
	return o.checked.IsClosed() && !o.isOutdated.Load() && !isAboutToCompare && !o.gate.isObstructing()
}

// AwaitChecked returns when the store is not suspected of being outdated. An outdated store must not tell another node
// that a queue is empty, because the replica would then never be asked.
func (o *Primary) AwaitChecked(ctx context.Context) error {
	select {
	case <-o.checked.Done():
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Release gives up the replica of a node that is about to leave the cluster with an empty store. Otherwise the holder
// would deliver whatever an outdated replica still has. resume undoes that after a failed leave.
func (o *Primary) Release(ctx context.Context) (resume func(), err error) {
	o.isLeaving.Store(true)
	o.Wake()
	isReleased := func() bool {
		_, ok := o.cfg.Metadata.Replica(o.cfg.Self)
		return !ok
	}
	if !cadence.Await(ctx, commitPoll, isReleased) {
		err = ctx.Err()
	}
	return func() { o.isLeaving.Store(false) }, err
}

// Run maintains the replica until ctx ends. The log continues until Close, for the last writes of the process.
func (o *Primary) Run(ctx context.Context) {
	defer o.gate.update(func() { o.gate.isStopping = true })
	for {
		o.noticeStall()
		if o.update(ctx); o.isOutdated.Load() {
			o.recoverStore(ctx)
			<-ctx.Done()
			return
		}
		select {
		case <-o.woken:
		case <-time.After(cadence.Until(updateInterval)):
			o.flushPosition()
		case <-ctx.Done():
			return
		}
	}
}

// Close ends the log. Run must have returned, if it was called.
func (o *Primary) Close() {
	o.gate.update(func() { o.gate.isStopping = true })
	o.stopStream()
}

// update takes the next step towards a current replica.
func (o *Primary) update(ctx context.Context) {
	isCurrent := o.cfg.hasCurrentMetadata()
	record, hasRecord := o.cfg.Metadata.Replica(o.cfg.Self)
	if o.isOutdated.Load() || o.isSealed.Load() || hasRecord && (!o.checkStore(ctx, record) || !o.checkFence(record)) {
		return
	}
	if isCurrent && (!hasRecord || o.comparedBy == record.Holder) {
		o.isLatest = true
		o.unmarkUncompared()
	}
	if !hasRecord {
		o.openWithoutReplica()
	}
	o.checked.Close()
	isWanted, settings := o.isCopyWanted(), o.cfg.Host.Settings()
	o.gate.update(func() { o.gate.refuses, o.gate.timeout = isWanted && settings.Refuses, settings.Timeout })
	if !isWanted {
		o.giveUpReplica(ctx, record, hasRecord)
		return
	}
	holder := o.placement.chooseHolder(ctx, record.Holder, o.stream)
	if holder == 0 {
		return
	}
	if s := o.stream; s == nil || s.hasEnded.Load() || s.holder != holder || s.id != record.Log || !s.isRecorded.Load() {
		o.beginLog(ctx, record, holder)
	} else {
		o.followLog(ctx, record)
	}
}

func (o *Primary) isCopyWanted() bool {
	m, copies := o.cfg.Metadata, o.cfg.Host.Settings().Copies
	_, hasRecord := m.Replica(o.cfg.Self)
	canRecord := hasRecord || !m.HasLegacyLevel()
	isConfigured := copies == 2 || copies == 0 && m.WasCreatedWithReplicas()
	return canRecord && isConfigured && len(m.Members()) > 1 && o.cfg.isMember(o.cfg.Self) && !o.isLeaving.Load()
}

// giveUpReplica returns to one copy.
func (o *Primary) giveUpReplica(ctx context.Context, record state.Replica, hasRecord bool) {
	if hasRecord {
		if o.leaveLog(ctx, record) && o.commit(ctx, func(ctx context.Context) error { return o.cfg.Metadata.DropReplica(ctx, record) }) {
			o.Wake()
		}
		return
	}
	o.stopStream()
	if o.isAttached && o.isUnmarked {
		o.cfg.Store.SetLog(nil)
		o.isAttached = false
	}
}

// beginLog replaces the log. The holder keeps its replica until it has the snapshot of the new log.
func (o *Primary) beginLog(ctx context.Context, record state.Replica, holder message.NodeID) {
	if !o.leaveLog(ctx, record) {
		return
	}
	record.Holder, record.Log = holder, newLogID()
	if s := o.stream; s != nil && s.holder == holder && !s.isRecorded.Load() && !s.hasEnded.Load() { // see continueLog
		record.Log = s.id
	} else {
		o.stopStream()
	}
	if !o.recordBehind(ctx, record) {
		return
	}
	if o.stream == nil {
		o.startStream(holder, record.Log, 0)
	}
	o.stream.isRecorded.Store(true)
	o.attach()
	o.writeEmptyGroup()
}

func newLogID() uint64 { return rand.Uint64() | 1 }

// followLog opens the gate when the holder fails, and closes it when the holder has caught up.
func (o *Primary) followLog(ctx context.Context, record state.Replica) {
	g, err := o.gate.state(), o.stream.err()
	if err == nil && g.isLate {
		err = errors.New("the node has not answered within message_store.copy_timeout")
	}
	switch {
	case err != nil && !o.leaveLog(ctx, record):
	case err != nil:
		if record.Behind && o.isBehind {
			o.goAlone()
		} else if o.recordBehind(ctx, record) && !record.Behind {
			o.pauses.Inc()
			o.cfg.Logger.Warn("the second copy of the message store is not current; new messages are on this node's disk only, "+
				"or are refused if message_store.without_copy says so", "holder", o.cfg.nameOf(record.Holder), "reason", err)
		}
	case g.isOpen && !o.isCaughtUp(ctx, g):
		if !record.Behind {
			o.recordBehind(ctx, record)
		}
	case g.isOpen:
		o.aloneUntil = o.gate.close()
		o.recordCurrent(ctx, record)
	case record.Behind || record.MayGoAlone != o.mayGoAlone():
		o.recordCurrent(ctx, record)
	case g.accepted >= o.aloneUntil:
		o.markInStep()
	}
}

// isCaughtUp reports whether the holder is so close that batches can wait for it again.
func (o *Primary) isCaughtUp(ctx context.Context, g gateState) bool {
	return o.awaitAccepted(ctx, g.appended) && o.stream.log.isShort()
}

// awaitAccepted reports whether the holder accepts the groups up to p within the timeout.
func (o *Primary) awaitAccepted(ctx context.Context, p msgstore.Position) bool {
	timeout := time.After(o.cfg.Host.Settings().Timeout)
	for g := o.gate.state(); g.accepted < p; g = o.gate.state() {
		if !o.stream.isWorking() {
			return false
		}
		select {
		case <-g.changed:
		case <-timeout:
			return false
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// recordBehind records that the replica is behind, and then opens the gate. In this order nobody takes the replica for exact
// after a message was acknowledged without it.
func (o *Primary) recordBehind(ctx context.Context, record state.Replica) bool {
	record.Behind = true
	if o.isBehind = o.putRecord(ctx, record); o.isBehind {
		o.goAlone()
	}
	return o.isBehind
}

// recordCurrent records that the replica is current, once it has the groups that were answered without it. The gate is closed.
func (o *Primary) recordCurrent(ctx context.Context, record state.Replica) {
	if !o.awaitAccepted(ctx, o.aloneUntil) {
		return
	}
	o.markInStep()
	wasBehind := record.Behind
	record.Behind, o.isBehind = false, false
	if o.putRecord(ctx, record) && wasBehind {
		o.cfg.Logger.Info("the second copy of the message store is current", "holder", o.cfg.nameOf(record.Holder))
	}
}

func (o *Primary) putRecord(ctx context.Context, record state.Replica) bool {
	l := o.cfg.Store.Lineage()
	record.Store, record.Copied, record.MayGoAlone = uint64(l.Store), uint64(l.Copied), o.mayGoAlone()
	return o.commit(ctx, func(ctx context.Context) error {
		o.isVerified.Store(true) // the metadata is current, and update has checked the store against its record
		return o.cfg.Metadata.PutReplica(ctx, record)
	})
}

// commitPoll is the time between two looks for a leader.
const commitPoll = 20 * time.Millisecond

// commit reports whether a change of the metadata was applied. A change that was not may still be applied later, but not after
// the next one.
func (o *Primary) commit(ctx context.Context, propose func(context.Context) error) bool {
	ctx, cancel := context.WithTimeout(ctx, updateInterval)
	defer cancel()
	if !o.cfg.hasCurrentMetadata() { // then the record may be outdated too, so the caller has to read it again
		if !o.gate.state().isOpen {
			cadence.Await(ctx, commitPoll, o.cfg.hasCurrentMetadata)
			o.Wake()
		}
		return false
	}
	err := propose(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		o.Wake()
	}
	return err == nil
}

func (o *Primary) attach() {
	o.cfg.Store.SetLog(&o.gate)
	o.isAttached = true
}

// flushPosition writes one empty group when the store has become idle. Each group tells the holder what was on the disk
// before it, so without one the holder could not tell that a store lacks the last messages.
func (o *Primary) flushPosition() {
	g := o.gate.state()
	switch {
	case o.stream == nil || !o.stream.isRecorded.Load():
	case !o.stream.begun.IsClosed():
		o.writeEmptyGroup() // the store was unavailable when the log began
	case g.accepted < g.appended:
	case g.appended == o.idleAt && g.appended != o.flushedAt:
		o.flushedAt = g.appended + 1
		o.writeEmptyGroup()
	}
	o.idleAt = g.appended
}

// writeEmptyGroup does not wait, because the store may be waiting for the Primary.
func (o *Primary) writeEmptyGroup() { o.cfg.Store.Commit(o.cfg.Store.NewBatch(), nil) }
