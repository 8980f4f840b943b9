package worker

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/api/internal/nodelist"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/fifo"
)

// The pauses before another link.
const firstPause, longestPause = 100 * time.Millisecond, 2 * time.Second

// loop is the state of one call of Run, and belongs to its goroutine. This file follows the links, and attempts.go the jobs.
type loop struct {
	Config
	nodes  *nodelist.List
	handle Handler

	link      *link // nil between two links
	reconnect <-chan time.Time
	pause     time.Duration
	lastError string // is not logged again

	// waiting has the jobs of the link that have not begun, in the order of their arrival. repeats has those that were passed over,
	// because another attempt at the same job was running.
	waiting fifo.Queue[*pb.WorkJob]
	repeats []*pb.WorkJob
	// running has the attempts by the ID of their job, and canceled counts those whose context has ended.
	running   map[string]*attempt
	canceled  int
	ended     chan *attempt
	extended  chan *attempt
	completed recentIDs
	// late has the jobs that have succeeded after the ack timeout, and after the end of their link.
	late recentIDs

	isStopping bool
	failure    error // the result of Run
}

func newLoop(cfg Config, nodes *nodelist.List, handle Handler) *loop {
	return &loop{
		Config: cfg, nodes: nodes, handle: handle, running: map[string]*attempt{},
		ended: make(chan *attempt, cfg.Concurrency), extended: make(chan *attempt),
	}
}

// run works until ctx ends or an error is final. In both cases it lets the running handlers finish.
func (l *loop) run(ctx context.Context) error {
	interrupted, lasting := ctx.Done(), context.WithoutCancel(ctx)
	l.link = openLink(lasting, l.nodes.ChooseDialer())
	heartbeats := time.NewTicker(nodelist.HeartbeatInterval)
	defer heartbeats.Stop()
	for !l.isStopping || len(l.running) > 0 {
		select {
		case <-interrupted:
			interrupted = nil
		case <-l.awaitReconnect():
			l.link = openLink(lasting, l.nodes.ChooseDialer())
		case e := <-l.link.listEvents():
			l.onEvent(e)
		case a := <-l.ended:
			l.onAttemptEnded(a)
		case a := <-l.extended:
			l.extendAttempt(a)
		case <-heartbeats.C:
			if l.link != nil && l.link.hasBegun() {
				l.link.send(&pb.TakeJobsRequest{})
			}
		}
		if ctx.Err() != nil {
			l.stop(nil)
		}
		l.beginAttempts(lasting)
	}
	if l.link == nil {
		return l.failure
	}
	leaving, cancel := context.WithTimeout(lasting, l.ConfirmTimeout)
	defer cancel()
	if err := l.link.leave(leaving); err != nil {
		l.Logger.Warn("the broker did not confirm the last results, so their jobs may run again", "error", status.Convert(err).Message())
	}
	return l.failure
}

// awaitReconnect returns nil while all handlers hang. New jobs could not begin, and would use up their attempts by the ack timeout.
func (l *loop) awaitReconnect() <-chan time.Time {
	if l.canceled == l.Concurrency {
		return nil
	}
	return l.reconnect
}

// stop begins the end of Run. failure may be nil.
func (l *loop) stop(failure error) {
	if l.isStopping {
		return
	}
	l.isStopping, l.failure, l.reconnect = true, failure, nil
	switch {
	case l.link == nil:
	case l.link.hasBegun():
		l.link.send(&pb.TakeJobsRequest{Drain: true})
	default:
		l.closeLink()
	}
	if len(l.running) > 0 {
		l.Logger.Info("stopping after the running jobs", "count", len(l.running))
	}
}

func (l *loop) onEvent(e event) {
	switch {
	case e.err != nil:
		l.closeLink()
		l.onLinkLost(e.err)
	case e.job != nil:
		l.onJob(e.job)
	case e.overdue != 0:
		l.onOverdue(e.overdue)
	case e.isRecall:
		l.returnWaiting()
	case e.stream != nil:
		l.link.begin(e.stream, &pb.TakeJobsRequest{
			Name: l.Group, Topic: l.Topic, Mountpoint: l.Mountpoint,
			Window: uint32(l.Concurrency), Prefetch: !l.DisablePrefetch, StopsOverdueJobs: true, WantsProperties: true, ReturnsJobs: true,
		})
	case e.clientID != "":
		l.nodes.RecordJoin()
		l.pause, l.lastError = 0, ""
		l.Logger.Info("joined the group", "client_id", e.clientID)
	}
}

// closeLink forgets the jobs that have not begun, because they return to the group.
func (l *loop) closeLink() {
	l.link.close()
	l.link, l.repeats = nil, nil
	l.waiting.Clear()
}

func (l *loop) onLinkLost(err error) {
	if status.Code(err) == codes.Aborted {
		for _, a := range l.running {
			l.cancelAttempt(a, errTakenBack)
		}
	}
	l.nodes.RecordFailure(err)
	switch text := status.Convert(err).Message(); {
	case l.isStopping:
		l.Logger.Warn("the running jobs have returned to the group, and may run again", "error", text)
	case l.nodes.IsExhausted():
		l.stop(err)
	default:
		if text != l.lastError {
			l.Logger.Warn("connecting again", "error", text)
		}
		l.lastError, l.pause = text, backoff.Next(l.pause, firstPause, longestPause)
		l.reconnect = time.After(backoff.Jitter(l.pause))
	}
}

// maxRecent covers the results that can be lost with a link, or with the memory of a node. The IDs take about 2 MB.
const maxRecent = 1 << 14

// recentIDs has the IDs of the latest completed jobs. The zero value is empty.
type recentIDs struct {
	set   map[string]struct{}
	order fifo.Queue[string]
}

func (r *recentIDs) has(id string) bool {
	_, ok := r.set[id]
	return ok
}

func (r *recentIDs) add(id string) {
	if r.set == nil {
		r.set = map[string]struct{}{}
	}
	if r.order.Len() == maxRecent {
		delete(r.set, r.order.PopFront())
	}
	r.set[id] = struct{}{}
	r.order.Push(id)
}

// remove reports whether it has found the ID.
func (r *recentIDs) remove(id string) bool {
	isFound := r.has(id)
	delete(r.set, id)
	return isFound
}
