package sink

import (
	"context"
	"log/slog"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
)

const (
	// firstPause and longestJoinPause limit the time between two tries to join the group.
	firstPause       = 100 * time.Millisecond
	longestJoinPause = 2 * time.Second
	// holdLimit is the length of an outage from which the runner returns its jobs between two tries, so that other nodes can take them.
	holdLimit = 3 * time.Second
)

// runner runs one definition of a sink on this node. Only its own goroutine uses the fields after done.
type runner struct {
	set        *Set
	key        groupinfo.Key
	definition groupinfo.Sink
	// isOrdered and batchesInOrder are the results of IsOrderedSink and BatchesInOrder for the declaration.
	isOrdered, batchesInOrder bool
	status                    *status
	log                       *slog.Logger
	// cancel ends the runner after its present writes, and abort also interrupts those.
	cancel, abort context.CancelFunc
	done          chan struct{}

	target Target
	pacer  *worker.Pacer
	size   writeSize
	// outage is the one that the status shows, or nil. logged is the last one that the log has reported.
	outage, logged *worker.Outage
}

func startRunner(set *Set, d *groupinfo.Declaration, st *status) *runner {
	r := &runner{set: set, key: d.Key, definition: d.Sink, status: st, log: set.cfg.Log.With("sink", d.Name), done: make(chan struct{})}
	r.pacer, r.size = worker.NewPacer(d.Sink.Parallel), newWriteSize(d.Sink.Timeout)
	r.isOrdered, r.batchesInOrder = d.IsOrderedSink(), d.BatchesInOrder()
	if r.batchesInOrder {
		r.pacer.KeepOrder()
	}
	writes, abort := context.WithCancel(context.Background())
	ctx, cancel := context.WithCancel(writes)
	r.cancel, r.abort = cancel, abort
	st.setState(groupinfo.SinkStarting)
	go func() {
		defer close(r.done)
		r.run(ctx, writes)
	}()
	return r
}

// stop waits for the end of the runner, and interrupts its writes when ctx ends.
func (r *runner) stop(ctx context.Context) {
	r.cancel()
	select {
	case <-r.done:
	case <-ctx.Done():
	}
	r.abort()
	<-r.done
}

// run works until ctx ends. A write that has begun continues until writes ends.
func (r *runner) run(ctx, writes context.Context) {
	if !r.openTarget(ctx) {
		return
	}
	defer r.target.Close()
	// Operators should see a wrong password before the first job arrives.
	if err := r.testTarget(ctx); ctx.Err() == nil {
		r.noteTry(err)
	}
	for r.awaitNextTry(ctx) {
		member := r.joinGroup(ctx)
		if member == nil {
			return
		}
		newShift(r, member).work(ctx, writes)
		cadence.Pause(ctx, firstPause) // the node might end each membership at once
	}
}

// openTarget can fail for a valid definition, because this node may lack a file. It returns false if ctx ends first.
func (r *runner) openTarget(ctx context.Context) bool {
	for r.awaitNextTry(ctx) {
		target, err := r.set.openTarget(r.key.Name, r.definition)
		if err == nil {
			r.target = target
			return true
		}
		r.noteTry(err)
	}
	return false
}

func (r *runner) testTarget(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.definition.Timeout)
	defer cancel()
	_, err := r.target.Test(ctx)
	return err
}

// awaitNextTry returns false if ctx has ended.
func (r *runner) awaitNextTry(ctx context.Context) bool {
	if r.outage != nil {
		cadence.Pause(ctx, time.Until(r.outage.NextTry))
	}
	return ctx.Err() == nil
}

// window has room for a second round of writes, so that its jobs are read from disk during the first.
func (r *runner) window() int {
	return min(2*r.definition.Batch*r.definition.Parallel, worker.MaxWindow)
}

// joinGroup returns nil if ctx ends first.
func (r *runner) joinGroup(ctx context.Context) Member {
	for failures := 1; ; failures++ {
		member, err := r.set.cfg.Join(ctx, worker.Options{Group: r.key, Name: memberPrefix + r.key.Name, Window: r.window(), KeepsOrder: r.batchesInOrder})
		if err == nil {
			r.setStateUnlessDown(groupinfo.SinkRunning)
			return member
		}
		r.setStateUnlessDown(groupinfo.SinkStarting)
		pause := backoff.After(failures, firstPause, longestJoinPause)
		if pause == longestJoinPause && r.outage == nil { // the first failures are usual while the node starts
			r.status.setError(describeError(err))
		}
		if !cadence.Pause(ctx, pause) {
			return nil
		}
	}
}

func (r *runner) setStateUnlessDown(state groupinfo.SinkState) {
	if r.outage == nil {
		r.status.setState(state)
	}
}

// noteTry records the result of a try without a job.
func (r *runner) noteTry(err error) {
	r.pacer.RecordTest(err)
	r.reportOutage()
}

const outageWarning = "the target of a sink is unavailable; its jobs wait, and the sink keeps trying"

// loggedPauses keeps a target with many short outages from filling the log.
const loggedPauses = 2

// reportOutage brings the status and the log up to date with the pacer.
func (r *runner) reportOutage() {
	former := r.outage
	r.outage = r.pacer.Outage()
	switch {
	case r.outage != nil:
		if former == nil {
			r.status.outages.Inc()
		}
		text := describeError(r.outage.Cause)
		r.status.setError(text)
		r.status.setState(groupinfo.SinkUnavailable)
		if r.outage.Pauses >= loggedPauses && r.logged != r.outage {
			r.logged = r.outage
			r.log.Warn(outageWarning, "error", text)
		}
	case former != nil:
		r.status.setState(groupinfo.SinkRunning)
		if r.logged == former {
			r.log.Info("the target of a sink is available again", "outage", time.Since(former.Began).Round(time.Millisecond))
		}
	}
}

// RepeatTime is the time within which a stored job comes again if it does so at all, provided that all nodes are up and the sink works. A
// repeat follows a crash or a cut, and precedes the waiting jobs.
const RepeatTime = time.Hour

const calmCheckInterval = time.Minute

// calmPeriod is the time for which that condition has held. A node that is down may bring back a job after any time.
type calmPeriod struct{ began, checked time.Time }

func newCalmPeriod() calmPeriod { return calmPeriod{began: time.Now(), checked: time.Now()} }

func (p *calmPeriod) recordCheck(isCalm bool) {
	now := time.Now()
	if hasMissedChecks := now.Sub(p.checked) > 3*calmCheckInterval; hasMissedChecks || !isCalm {
		p.began = now
	}
	p.checked = now
}

func (p *calmPeriod) isLong() bool { return p.checked.Sub(p.began) >= RepeatTime }
