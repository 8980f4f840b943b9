package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

const (
	// These bound the pause between two attempts to reach the holder.
	minRetry, maxRetry = 50 * time.Millisecond, 2 * time.Second
	// probeInterval is the time between two requests to the holder while nothing is written.
	probeInterval = time.Second
)

// stream sends one log to one holder. It ends when the process does, when the holder changes, or when changes are missing.
type stream struct {
	primary *Primary
	id      uint64 // of the log; it can change until recorded is closed
	holder  message.NodeID
	// seal is the position that the first entry follows. With 0 the log begins with a snapshot.
	seal                msgstore.Position
	sentLog, checkedLog uint64 // see protocol.HoldRequested
	// recorded is closed when the metadata names the log, so that the holder accepts it.
	recorded latch.Latch

	log      changeLog
	appended chan struct{} // wakes run
	lent     chan *loan    // has the connection while neither run nor the committer uses it
	stop     context.CancelFunc
	stopped  latch.Latch
	pause    time.Duration // before the next attempt; only run uses it
	// holdLimit and requestLimit grow for a slow holder. Only run uses them.
	holdLimit, requestLimit backoff.Limit
	// needsSnapshot: the next attempt replaces the replica, even if the log could continue it. Only run uses it.
	needsSnapshot bool

	// accepted is the last commit that the holder has confirmed in this log. It never falls. gate.mu guards it.
	accepted msgstore.Position

	// last is the position of the last changes, or seal before the first. A commit that does not follow it ends the log, so a log has no
	// gaps. Only the committer uses it.
	last msgstore.Position
	// begun is closed with the first changes. No snapshot is taken before, because the store may not have a position.
	begun latch.Latch
	// hasSnapshot: the holder has the content that the entries follow.
	hasSnapshot atomic.Bool
	// failure is why the holder does not follow the log at present, or nil.
	failure atomic.Pointer[error]
	// hasEnded: the log cannot be continued. It is never cleared.
	hasEnded atomic.Bool
	// isRefused: the holder has refused the log, because its replica has messages that the store has lost. It is set before hasEnded.
	isRefused atomic.Bool
}

// newStream returns a stream, and the context for its run.
func (p *Primary) newStream(a protocol.StartLog) (*stream, context.Context) {
	cfg := &p.cfg
	p.followLevel() // the node may just have joined a cluster that is not finalized
	s := &stream{primary: p, id: a.Log, holder: a.Holder, seal: a.After, last: a.After, sentLog: a.SentLog, log: changeLog{
		fs: cfg.FS, path: temporaryPath(cfg, "log"), maxBytes: p.findLogLimit, logger: cfg.Logger,
		start: mark{1, a.After}, isKeeping: a.After != 0,
	}}
	ctx, stop := context.WithCancel(context.Background())
	s.appended, s.lent = make(chan struct{}, 1), make(chan *loan, 1)
	s.stop = stop
	return s, ctx
}

// startStream begins a log, and connects it to the gate.
func (p *Primary) startStream(a protocol.StartLog) {
	s, ctx := p.newStream(a)
	p.stream = s
	p.gate.update(func() {
		p.gate.stream = s
		if g := &p.gate; !g.isOpen && g.accepted < g.appended { // no other commit follows until a snapshot has confirmed this one
			s.log.start = mark{2, g.appended}
			s.begun.Close()
		}
	})
	go s.run(ctx)
}

// stopStream ends the log, if there is one.
func (p *Primary) stopStream() {
	if s := p.stream; s != nil {
		p.gate.update(func() { p.gate.stream = nil })
		s.close()
		p.stream = nil
	}
}

// close follows the removal of a stream from the gate.
func (s *stream) close() {
	s.stop()
	<-s.stopped.Done()
	s.log.restart() // deletes the file
}

// appendBoth adds a commit, and the deferred one before it. That may be nil.
func (s *stream) appendBoth(deferred, c msgstore.Changes) {
	if deferred != nil && deferred.Position() == c.Previous() { // otherwise the store has failed since
		s.append(deferred)
	}
	s.append(c)
}

// append adds the changes of a commit to the log. The caller has them sent.
func (s *stream) append(c msgstore.Changes) {
	if s.last != 0 && c.Previous() != s.last { // the store was opened again after an error
		s.end()
	}
	if !s.hasEnded.Load() {
		s.last = c.Position()
		s.log.append(c)
		s.begun.Close()
	}
}

func (s *stream) end() {
	s.hasEnded.Store(true)
	s.primary.wake()
}

// run sends the log until ctx ends.
func (s *stream) run(ctx context.Context) {
	defer s.stopped.Close()
	for s.awaitAttempt(ctx) {
		isFollowed, err := s.askToFollow(ctx)
		if isFollowed {
			err = s.sendLog(ctx)
			s.prepareRetry(ctx, err)
		}
		if err != nil {
			s.pause = backoff.Next(s.pause, minRetry, maxRetry)
			s.setFailure(&err)
		}
	}
}

// prepareRetry keeps the next attempt from failing for the same reason, if the holder is slow or full.
func (s *stream) prepareRetry(ctx context.Context, failure error) {
	if errors.Is(failure, os.ErrDeadlineExceeded) && s.primary.cfg.Port.IsUp(s.holder) {
		s.requestLimit.Extend()
	}
	if lacksRoom(failure) {
		s.primary.cfg.Store.RequestShrinking()
	}
	s.needsSnapshot = s.wouldSnapshotFreeHolder(ctx)
}

// awaitAttempt waits until the holder can be asked to follow the log. It returns false if the log or ctx has ended.
func (s *stream) awaitAttempt(ctx context.Context) bool {
	for _, ready := range []*latch.Latch{&s.begun, &s.recorded} {
		select {
		case <-ready.Done():
		case <-ctx.Done():
			return false
		}
	}
	port := s.primary.cfg.Port
	isUp := cadence.Pause(ctx, s.pause) && port.Changes().Await(ctx, func() bool { return port.IsUp(s.holder) })
	return isUp && ctx.Err() == nil && !s.hasEnded.Load()
}

// askToFollow has the holder compare the store with its replica, and reports whether it agrees to follow the log.
func (s *stream) askToFollow(ctx context.Context) (bool, error) {
	ctx, end := s.holdLimit.Begin(ctx, callTimeout)
	defer end()
	resp, err := s.primary.callHold(ctx, s.holder, &clusterpb.HoldRequest{
		Log: s.id, Seal: uint64(s.seal), FirstPosition: uint64(s.primary.firstPosition), SentLog: s.sentLog, CheckedLog: s.checkedLog,
		Alone: s.primary.gate.state().isOpen,
	})
	switch {
	case err != nil:
		return false, errors.New(status.Convert(err).Message())
	case protocol.IsOutdated(s.primary.cfg.Store.Lineage(), msgstore.Position(resp.GetRequired())):
		s.isRefused.Store(true)
	case resp.GetLogEnded():
		if resp.GetFence() == nil { // the holder has lost the replica since it has used it
			s.primary.reportTakeover(Takeover{Log: s.id})
		}
	default:
		return resp.GetRequired() == 0, nil // otherwise the request was overtaken by the log
	}
	s.end()
	return false, nil
}

// sendLog sends each commit as soon as the holder has the earlier ones, until a request fails or ctx ends.
func (s *stream) sendLog(ctx context.Context) error {
	to, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer to.close()
	probe := time.NewTimer(probeInterval)
	defer probe.Stop()
	for {
		select {
		case <-s.appended: // read returns these commits too
		default:
		}
		// An empty list is sent too. Its answer shows that the holder still follows, and has all earlier entries.
		after, list, ok := s.log.read()
		err := errGap
		if ok && !s.needsSnapshot {
			err = to.sendEntries(after.index, list)
		}
		if errors.Is(err, errNoBody) {
			continue
		}
		if errors.Is(err, errGap) { // either side may have found that the log cannot continue the replica
			if err = s.sendSnapshot(ctx, to); err == nil {
				continue
			}
		}
		if err != nil {
			return err
		}
		end := after.advance(list)
		hasAll := s.log.trim(end.index)
		s.recordAccepted(end.position)
		if !hasAll {
			continue
		}
		// The holder has caught up, so the committer sends the next commits itself until it signals, or a probe is due.
		reclaim := s.lend(to)
		select {
		case <-s.appended:
		case <-probe.C:
			probe.Reset(cadence.Until(probeInterval))
		case <-ctx.Done():
		}
		if err := cmp.Or(reclaim(), ctx.Err()); err != nil {
			return err
		}
	}
}

// sendSnapshot sends a checkpoint of the store. It may include later entries than its index, which the replica then skips.
func (s *stream) sendSnapshot(ctx context.Context, to *frameSender) error {
	cfg := &s.primary.cfg
	s.hasSnapshot.Store(false)
	s.needsSnapshot = false
	space := s.primary.askForSpace(ctx, s.holder, callTimeout)
	if space != nil && planForHolder(space, cfg.Store.Database().TableBytes()) == planWait {
		return errNoRoom // without the cost of a checkpoint
	}
	// The log keeps entries before the checkpoint is taken, so no commit falls between the two.
	end, dir := s.log.restart(), temporaryPath(cfg, "checkpoint")
	defer func() { _ = cfg.FS.RemoveAll(dir) }() // the next start deletes what is left
	err := cfg.Store.Checkpoint(dir)             // creates Config.Dir too
	headers, size, listErr := listFiles(cfg.FS, dir)
	if err = cmp.Or(err, listErr); err != nil {
		return fmt.Errorf("could not read the message store of this node: %w", err)
	}
	if err := s.prepareHolder(ctx, space, dir, headers, size); err != nil {
		return err
	}
	r, w := io.Pipe()
	var archiving sync.WaitGroup
	archiving.Go(func() {
		err := writeArchive(limitRate(ctx, w, cfg.Host.Settings), cfg.FS, dir, headers)
		w.CloseWithError(err)
		cfg.Store.ReportFailure(err)
	})
	err = to.sendSnapshot(end.index, r, size, cfg.Host.Settings().Rate)
	_ = r.Close() // ends the archive if the node has not read all of it
	archiving.Wait()
	if err != nil {
		return fmt.Errorf("the node did not receive the message store: %w", err)
	}
	s.primary.snapshots.Inc()
	s.recordAccepted(end.position)
	return nil
}

// recordAccepted records that the holder follows the log, and has the commits up to a position.
func (s *stream) recordAccepted(position msgstore.Position) {
	s.pause = 0
	s.primary.gate.accept(s, position)
	if !s.hasSnapshot.Swap(true) || s.failure.Load() != nil {
		s.setFailure(nil)
	}
}

func (s *stream) setFailure(err *error) {
	s.primary.gate.update(func() { s.failure.Store(err) })
	s.primary.wake()
}

// Reasons for which the holder does not follow.
var (
	errHolderDown = errors.New("the node is down or unreachable")
	errCopying    = errors.New("the node is still receiving the message store")
	errLogEnded   = errors.New("the copy has to be made again from the beginning")
)

// err returns why the holder does not follow the log, or nil.
func (s *stream) err() error {
	switch failure := s.failure.Load(); {
	case !s.primary.cfg.Port.IsUp(s.holder):
		return errHolderDown
	case s.hasEnded.Load():
		return errLogEnded
	case failure != nil:
		return *failure
	case !s.hasSnapshot.Load():
		return errCopying
	}
	return nil
}

func (s *stream) isWorking() bool { return s.err() == nil }
