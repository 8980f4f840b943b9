package producer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/mqadmin/mqadmin/api/internal/nodelist"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/fifo"
)

const (
	// window limits the exchanges that are open at once.
	window = 4 * laneJobs
	// A lane may have only so many jobs without an answer, so that a full group leaves room for the others.
	laneJobs, laneBytes = 2048, 4 << 20
	// The pauses before another link.
	firstPause, longestPause = 100 * time.Millisecond, 2 * time.Second
	// A job of at least minSuspectBytes fails if a proxy has cut maxCuts calls while it was the largest one without an answer.
	minSuspectBytes, maxCuts = 16 << 10, 3
)

var errSessionLost = errors.New("the broker no longer has the producer's session")

// exchange is a job that has a slot. Its call is nil once the slot has been released.
type exchange struct {
	call  *call
	index int
	cuts  int // see maxCuts
}

func (e exchange) job() *pb.NewJob { return e.call.jobs[e.index] }

// lane has the calls whose first jobs have the same topic.
type lane struct {
	// jobs and bytes count the unanswered jobs, and blocked has the calls that wait for their answers.
	jobs, bytes int
	blocked     fifo.Queue[*call]
}

func (n *lane) isFull() bool { return n.jobs >= laneJobs || n.bytes >= laneBytes }

// loop is the state of a producer, and belongs to one goroutine.
type loop struct {
	Config
	nodes  *nodelist.List
	secret []byte

	link      *link // nil between two links
	reconnect <-chan time.Time
	pause     time.Duration
	lastError string // is not logged again
	// clockOffset is the broker's time minus the local one.
	clockOffset time.Duration

	// waiting has the calls with jobs that have no slot yet, unless they are blocked.
	waiting fifo.Queue[*call]
	// lanes has those with unanswered jobs or blocked calls. unblocked has those whose blocked calls may continue.
	lanes, unblocked map[string]*lane
	// open has the exchanges by their slot.
	open       map[uint32]exchange
	lastSlot   uint32
	lastNumber uint64
}

func newLoop(cfg Config, nodes *nodelist.List) *loop {
	return &loop{
		Config: cfg, nodes: nodes, secret: []byte(rand.Text()), open: map[uint32]exchange{},
		lanes: map[string]*lane{}, unblocked: map[string]*lane{},
	}
}

func (l *loop) hasJobs() bool { return l.waiting.Len() > 0 || len(l.lanes) > 0 }

// run returns when closing is closed and all jobs have their results, or when ctx ends.
func (l *loop) run(ctx context.Context, calls <-chan *call, closing <-chan struct{}) {
	heartbeats := time.NewTicker(nodelist.HeartbeatInterval)
	defer heartbeats.Stop()
	for ctx.Err() == nil && (calls != nil || l.hasJobs()) {
		if l.link == nil && l.reconnect == nil && l.hasJobs() {
			l.link = openLink(ctx, l.nodes.ChooseDialer(), &pb.ProduceJobsRequest{ProducerSecret: l.secret, Mountpoint: l.Mountpoint})
		}
		select {
		case c := <-calls:
			l.waiting.Push(c)
		case e := <-l.link.listEvents():
			l.onEvent(e)
		case <-l.reconnect:
			l.reconnect = nil
		case <-heartbeats.C:
			l.onHeartbeat()
		case <-closing:
			calls, closing = nil, nil
		case <-ctx.Done():
		}
		l.sendJobs(calls)
	}
	l.failJobs(ErrClosed)
	if l.link.isOpen() {
		l.link.endSession()
	}
	if l.link != nil {
		l.link.close()
	}
}

// onHeartbeat also frees the calls that have given up during an outage.
func (l *loop) onHeartbeat() {
	if l.link.isOpen() {
		l.link.send(&pb.ProduceJobsRequest{})
		return
	}
	for l.waiting.Len() > 0 && l.waiting.All()[0].hasEnded() {
		l.waiting.PopFront()
	}
}

// sendJobs also takes the further calls that are ready, so that they share a request.
func (l *loop) sendJobs(calls <-chan *call) {
	if !l.link.isOpen() {
		return
	}
	defer l.link.flush()
	for topic, n := range l.unblocked {
		l.sendBlocked(topic, n)
	}
	for len(l.open) < window {
		var c *call
		if l.waiting.Len() > 0 {
			c = l.waiting.PopFront()
		} else {
			select {
			case c = <-calls:
			default:
				return
			}
		}
		if l.lanes[c.topic] == nil {
			l.lanes[c.topic] = &lane{}
		}
		l.lanes[c.topic].blocked.Push(c)
		l.sendBlocked(c.topic, l.lanes[c.topic])
	}
}

// sendBlocked sends the jobs of a lane while there is room for them.
func (l *loop) sendBlocked(topic string, n *lane) {
	for n.blocked.Len() > 0 && !n.isFull() {
		if len(l.open) >= window {
			l.unblocked[topic] = n
			return
		}
		c := n.blocked.Front()
		if c.markSent(c.next) {
			l.beginExchange(exchange{call: c, index: c.next}, n)
		}
		if c.next++; c.next == len(c.jobs) {
			n.blocked.PopFront()
		}
	}
	delete(l.unblocked, topic)
	if n.jobs == 0 {
		delete(l.lanes, topic)
	}
}

func (l *loop) beginExchange(e exchange, n *lane) {
	for isTaken := true; isTaken; {
		l.lastSlot = l.lastSlot%math.MaxUint16 + 1
		_, isTaken = l.open[l.lastSlot]
	}
	l.lastNumber++
	job := e.job()
	job.Slot, job.Number = l.lastSlot, l.lastNumber
	job.SentAt = timestamppb.New(time.Now().Add(l.clockOffset))
	l.open[l.lastSlot] = e
	n.jobs, n.bytes = n.jobs+1, n.bytes+len(job.GetPayload())
	l.link.addJob(job)
}

// answerJob leaves the slot in use until the broker has freed it.
func (l *loop) answerJob(slot uint32, r Result) {
	if e := l.open[slot]; e.call != nil {
		e.call.answer(e.index, r)
		l.open[slot] = exchange{}
		n := l.lanes[e.call.topic]
		n.jobs, n.bytes = n.jobs-1, n.bytes-len(e.job().GetPayload())
		if n.blocked.Len() > 0 {
			l.unblocked[e.call.topic] = n
		} else if n.jobs == 0 {
			delete(l.lanes, e.call.topic)
		}
	}
}

func (l *loop) onEvent(e event) {
	if e.err != nil {
		l.onLinkLost(e.err)
		return
	} else if e.stream != nil {
		l.link.stream = e.stream
		l.resume(e.response)
	}
	for _, a := range e.response.GetAnswers() {
		l.pause = 0
		l.answerJob(a.GetSlot(), l.readAnswer(a))
		l.link.addRelease(a.GetSlot())
	}
	for _, slot := range e.response.GetFreedSlots() {
		delete(l.open, slot)
	}
}

// readAnswer allows for the refusals that the broker gives before it looks for an earlier attempt.
func (l *loop) readAnswer(a *pb.JobAnswer) Result {
	code, e := codes.Code(a.GetCode()), l.open[a.GetSlot()]
	err := status.Error(code, a.GetError())
	isEarly := code == codes.InvalidArgument || code == codes.PermissionDenied
	if isEarly && e.call != nil && e.job().GetRepeat() {
		err = fmt.Errorf("%w: %w", ErrUnconfirmed, err)
	}
	return Result{ID: a.GetId(), IsRepeat: a.GetKeyStatus() == "repeat", IsUnchecked: a.GetKeyStatus() == "unchecked", Err: err}
}

// resume continues the open exchanges on a new link, in their order.
func (l *loop) resume(first *pb.ProduceJobsResponse) {
	l.nodes.RecordJoin()
	l.lastError, l.clockOffset = "", time.Until(first.GetNow().AsTime())
	l.Logger.Info("the producer is connected", "client_id", first.GetClientId())
	var repeats []*pb.NewJob
	for _, slot := range slices.Sorted(maps.Keys(l.open)) {
		switch e := l.open[slot]; {
		case e.call != nil && first.GetResumed() && !e.call.hasEnded():
			repeats = append(repeats, e.job())
		default: // without the session, a repeat could store the job twice
			l.answerJob(slot, Result{Err: fmt.Errorf("%w: %w", ErrUnconfirmed, errSessionLost)})
			l.link.addRelease(slot)
		}
	}
	slices.SortFunc(repeats, func(a, b *pb.NewJob) int { return cmp.Compare(a.GetNumber(), b.GetNumber()) })
	for _, job := range repeats {
		job.Repeat = true
		l.link.addJob(job)
	}
}

func (l *loop) onLinkLost(err error) {
	if l.link.isOpen() && nodelist.IsCutByProxy(err) {
		l.blameLargestJob(err)
	}
	l.link.close()
	l.link = nil
	l.nodes.RecordFailure(err)
	if l.nodes.IsExhausted() {
		l.nodes.Reset()
		l.failJobs(err)
		return
	}
	if text := status.Convert(err).Message(); text != l.lastError {
		l.Logger.Warn("the producer has lost its node", "error", text)
		l.lastError = text
	}
	l.pause = backoff.Next(l.pause, firstPause, longestPause)
	l.reconnect = time.After(backoff.Jitter(l.pause))
}

// blameLargestJob keeps a job that never passes a proxy from blocking the others.
func (l *loop) blameLargestJob(cut error) {
	var suspect uint32
	size := minSuspectBytes - 1
	for slot, e := range l.open {
		if e.call != nil && len(e.job().GetPayload()) > size {
			suspect, size = slot, len(e.job().GetPayload())
		}
	}
	if e, isFound := l.open[suspect]; isFound && e.cuts+1 < maxCuts {
		e.cuts++
		l.open[suspect] = e
	} else if isFound {
		l.answerJob(suspect, Result{Err: fmt.Errorf("%w: a proxy has ended %d calls at this job of %d bytes, probably because of a limit "+
			"such as client_max_body_size in nginx: %w", ErrUnconfirmed, maxCuts, size, cut)})
	}
}

// failJobs ends all calls. The slots of their jobs are released on the next link.
func (l *loop) failJobs(err error) {
	for slot := range l.open {
		l.answerJob(slot, Result{Err: fmt.Errorf("%w: %w", ErrUnconfirmed, err)})
	}
	for l.waiting.Len() > 0 {
		l.waiting.PopFront().end(err)
	}
	for _, n := range l.lanes {
		for _, c := range n.blocked.All() {
			c.end(err)
		}
	}
	clear(l.lanes)
	clear(l.unblocked)
}
