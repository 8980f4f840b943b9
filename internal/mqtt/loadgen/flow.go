package loadgen

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/base/latch"
)

const (
	// dialers is the number of clients that connect at the same time.
	dialers = 50
	// pollInterval is how often Await checks its condition.
	pollInterval = 10 * time.Millisecond
	// repeatTime is how long a flow that had faults waits for repeats after its last message.
	repeatTime = 2 * time.Second
)

// Flow is one run of publishers and subscribers. Call Connect, Start, Wait, Close and DeleteSessions in this order, from one
// goroutine. The last two are also needed after an error.
type Flow struct {
	cfg      Config
	payloads payloads
	pubs     []*publisher
	subs     []*subscriber
	clients  []*client // of both
	began    time.Time

	running        context.Context // ends with Close or the first error, which is its cause
	fail           context.CancelCauseFunc
	stopPublishing context.CancelFunc
	wg             sync.WaitGroup

	senders              atomic.Int64 // publishers that may still send new messages
	repeated, reconnects atomic.Int64
	isTiming             atomic.Bool
	lastFault            atomic.Pointer[error]

	// Await maintains these.
	lastProgress time.Time
	peakBacklog  int64

	mu                          sync.Mutex // guards the fields below
	received                    int64
	lastArrivalAt, longestPause time.Duration
}

// New prepares a flow.
func New(cfg Config) *Flow {
	f := &Flow{cfg: cfg, payloads: newPayloads(cfg.PayloadBytes)}
	f.running, f.fail = context.WithCancelCause(context.Background())
	f.isTiming.Store(true)
	for i := range cfg.Publishers {
		f.pubs = append(f.pubs, f.newPublisher(i))
		f.clients = append(f.clients, &f.pubs[i].client)
	}
	for i := range cfg.Subscribers {
		f.subs = append(f.subs, f.newSubscriber(i))
		f.clients = append(f.clients, &f.subs[i].client)
	}
	return f
}

// dialEach calls dial for the clients, several at a time. After an error, it starts no further calls.
func dialEach[C any](ctx context.Context, clients []C, dial func(C) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(dialers)
	for _, c := range clients {
		group.Go(func() error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return dial(c)
		})
	}
	return group.Wait()
}

// Connect connects all clients, and waits for the subscriptions.
func (f *Flow) Connect(ctx context.Context) error {
	if err := dialEach(ctx, f.subs, func(s *subscriber) error { return s.openSession(ctx) }); err != nil {
		return err
	}
	return dialEach(ctx, f.pubs, func(p *publisher) error { return p.connect(ctx, "") })
}

// Start begins to publish and to receive.
func (f *Flow) Start() {
	f.began = time.Now()
	for _, s := range f.subs {
		f.startSubscriber(s)
	}
	f.startPublishers()
}

// StartWithBacklog replaces Start. It keeps the subscribers offline until the broker has acknowledged Config.Count messages.
func (f *Flow) StartWithBacklog(ctx context.Context) error {
	for _, s := range f.subs {
		s.conn.Disconnect()
	}
	f.began = time.Now()
	f.startPublishers()
	if err := f.Await(ctx, func(c Counts) bool { return c.Accepted == f.cfg.Count }); err != nil {
		return err
	}
	for _, s := range f.subs {
		if err := s.connect(ctx, ""); err != nil {
			return err
		}
		f.startSubscriber(s)
	}
	return nil
}

func (f *Flow) startSubscriber(s *subscriber) {
	f.wg.Go(func() { s.stayConnected(f.running, s.receiveMessages) })
}

func (f *Flow) startPublishers() {
	var ctx context.Context
	if f.cfg.Duration > 0 {
		ctx, f.stopPublishing = context.WithTimeout(f.running, f.cfg.Duration)
	} else {
		ctx, f.stopPublishing = context.WithCancel(f.running)
	}
	f.senders.Store(int64(len(f.pubs)))
	for _, p := range f.pubs {
		f.wg.Go(func() { p.stayConnected(f.running, p.readAcks) })
		f.wg.Go(func() {
			defer f.senders.Add(-1)
			p.sendMessages(ctx)
		})
	}
	if f.cfg.Rate > 0 {
		f.wg.Go(func() { f.paceMessages(ctx) })
	}
}

// paceMessages makes messages due at Config.Rate, for the publishers in turn. It waits only for the clock, so a publisher that
// cannot send delays no other, and catches up later.
func (f *Flow) paceMessages(ctx context.Context) {
	for n := int64(0); ctx.Err() == nil && f.senders.Load() > 0; n++ {
		sleepUntil(f.began.Add(f.cfg.planTime(n)))
		p := f.pubs[n%int64(len(f.pubs))]
		p.due.Add(1)
		latch.Signal(p.wake)
	}
}

// StopPublishing lets the publishers finish their exchanges, and start no more.
func (f *Flow) StopPublishing() { f.stopPublishing() }

// SetTiming turns the recording of latencies on or off. It is on at first.
func (f *Flow) SetTiming(isOn bool) { f.isTiming.Store(isOn) }

// Await returns when the condition holds, or with an error when the flow fails or stalls.
func (f *Flow) Await(ctx context.Context, holds func(Counts) bool) error {
	patience := f.cfg.Patience + f.cfg.JobTime
	if f.cfg.Rate > 0 {
		patience += f.cfg.planTime(1)
	}
	var last Counts
	f.lastProgress = time.Now()
	for {
		counts := f.Counts()
		if counts != last {
			last, f.lastProgress, f.peakBacklog = counts, time.Now(), max(f.peakBacklog, counts.Missing)
		}
		switch {
		case f.running.Err() != nil:
			return context.Cause(f.running)
		case holds(counts):
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case time.Since(f.lastProgress) > patience:
			return fmt.Errorf("%w for %v", ErrStalled, f.cfg.Patience)
		}
		time.Sleep(pollInterval)
	}
}

// Wait returns when publishing has ended and every accepted message has arrived. It calls onProgress often, unless that is nil.
func (f *Flow) Wait(ctx context.Context, onProgress func(Counts)) error {
	return f.Await(ctx, func(c Counts) bool {
		if onProgress != nil {
			onProgress(c)
		}
		if c.IsPublishing || c.Missing > 0 {
			return false
		}
		if f.lastFault.Load() != nil { // a failed broker may never finish its exchanges with the subscribers
			return time.Since(f.lastProgress) > min(repeatTime, f.cfg.Patience/2)+f.cfg.JobTime
		}
		return !slices.ContainsFunc(f.subs, func(s *subscriber) bool { return s.isBusy.Load() })
	})
}

// Close disconnects the clients and returns the result. It may be called again.
func (f *Flow) Close() Report {
	isPublishing := f.Counts().IsPublishing // before the publishers are ended
	f.fail(nil)
	f.wg.Wait()
	for _, c := range f.clients {
		if c.conn != nil {
			c.conn.Abort()
		}
	}
	r := f.buildReport()
	r.IsPublishing = isPublishing
	return r
}

// DeleteSessions deletes the durable sessions of the clients, with any messages that they still have.
func (f *Flow) DeleteSessions(ctx context.Context) error {
	return dialEach(ctx, f.clients, func(c *client) error { return c.deleteSession(ctx) })
}

func (f *Flow) readClock() time.Duration { return time.Since(f.began) }

func (f *Flow) recordFault(err error) { f.lastFault.Store(&err) }
