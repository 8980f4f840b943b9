// Package trace shows an operator the packets of one client, or the fate of the messages of a topic. When no trace is running,
// the cost is one atomic read per packet and one per message.
package trace

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/tap"
)

// Options select the client or the topics, and the details.
type Options struct {
	ID message.SessionID
	// Filter, unless it is empty, selects the messages of ID.Mountpoint instead of a client.
	Filter string
	// More than RateMax packets within RateInterval end the trace: it must not
	// load a broker that has enough to do. 0 is the default.
	RateMax      int
	RateInterval time.Duration
	// Payload is how many bytes of a payload are shown; negative all of it.
	Payload int
}

// Defaults of a trace. vmq-admin allows only 10 packets, which three QoS 2 messages exceed.
const (
	DefaultRateMax      = 2000
	DefaultRateInterval = 100 * time.Millisecond
	DefaultPayload      = 200
)

// Direction of an event.
type Direction byte

// Kinds of events.
const (
	Note     Direction = iota // a sentence
	Received                  // a packet of the client
	Sent                      // a packet to it
)

// Event is one line of a trace.
type Event struct {
	At        time.Time
	Direction Direction
	// Connection distinguishes the connections of a client.
	Connection string
	// Packet is its name, Text the packet in VerneMQ's words, Details the lines
	// below it.
	Packet, Text string
	Details      []string
	// Payload of a PUBLISH or will, cut to Options.Payload bytes.
	Payload    []byte
	HasPayload bool
	Cut        bool
	// Existing is how many connections the client had when the trace began; only the
	// first event has it.
	Existing *int
	// Message is the fate of a message in the trace of a topic. Such an event has no other field but At.
	Message *tap.Record
}

// Errors of Run.
var (
	// ErrRunning: only one trace runs at a time.
	ErrRunning = errors.New("cannot start trace as another trace is already running")
)

// Sessions has the connections to trace. Implemented by session.Manager.
type Sessions interface {
	// SetTracer makes connections show their packets to t; nil ends that.
	SetTracer(t session.Tracer)
	Get(id message.SessionID) (session.Info, bool)
}

// Tracer runs one trace at a time.
type Tracer struct {
	sessions Sessions
	tap      *tap.Tap

	mu      sync.Mutex // guards the fields below
	running *run
}

// New returns a Tracer that traces nothing yet.
func New(s Sessions, messages *tap.Tap) *Tracer { return &Tracer{sessions: s, tap: messages} }

// pending is the number of events that may wait for a slow reader.
const pending = 2 * DefaultRateMax

// run is one trace.
type run struct {
	o       Options
	events  chan Event
	dropped atomic.Int64
	end     context.CancelCauseFunc

	rate, losses  window
	omittedLosses atomic.Int64
}

// window counts events for the rate limit.
type window struct {
	mu    sync.Mutex // guards the fields below
	since time.Time
	count int
}

var (
	// ErrRate is the result of a trace that has exceeded its rate limit.
	ErrRate    = errors.New("Trace rate limit triggered.")          //nolint:revive,staticcheck // VerneMQ's words
	errStopped = errors.New("Trace terminated by external action.") //nolint:revive,staticcheck // as above
	errDone    = errors.New("done")
)

// Run shows events to emit until ctx ends, the rate limit or StopAll ends the
// trace, or emit fails.
func (t *Tracer) Run(ctx context.Context, o Options, emit func(Event) error) error {
	o.defaults()
	ctx, end := context.WithCancelCause(ctx)
	defer end(errDone)
	r := &run{o: o, events: make(chan Event, pending), end: end}
	if err := t.start(r); err != nil {
		return err
	}
	defer t.stop(r)
	if o.Filter != "" { // while a slow reader delays the end of the trace, the tap would go on copying every message
		context.AfterFunc(ctx, func() { t.stop(r) })
	}
	if err := t.greet(o, emit); err != nil {
		return err
	}
	for {
		select {
		case e := <-r.events:
			if err := r.emitEvent(e, emit); err != nil {
				return err
			}
		case <-ctx.Done():
			err := r.farewell(context.Cause(ctx), emit)
			if err == nil && errors.Is(context.Cause(ctx), ErrRate) {
				return ErrRate
			}
			return err
		}
	}
}

func (r *run) emitEvent(e Event, emit func(Event) error) error {
	if r.o.Filter != "" {
		return r.emitRecords(e, emit)
	}
	return emit(e)
}

func (o *Options) defaults() {
	if o.RateMax == 0 {
		o.RateMax = DefaultRateMax
	}
	if o.RateInterval == 0 {
		o.RateInterval = DefaultRateInterval
	}
}

func (t *Tracer) start(r *run) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running != nil {
		return ErrRunning
	}
	t.running = r
	if r.o.Filter == "" {
		t.sessions.SetTracer(r)
	} else {
		t.tap.SetWatch(&tap.Watch{Mountpoint: r.o.ID.Mountpoint, Filter: r.o.Filter, Payload: r.o.Payload, Report: r.onRecord})
	}
	return nil
}

func (t *Tracer) stop(r *run) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running == r {
		t.detach()
	}
}

// detach is called under t.mu.
func (t *Tracer) detach() {
	t.running = nil
	t.sessions.SetTracer(nil)
	t.tap.SetWatch(nil)
}

// CountRunning returns the number of running traces, which is at most 1.
func (t *Tracer) CountRunning() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running == nil {
		return 0
	}
	return 1
}

// StopAll ends the trace that runs, and reports how many there were.
func (t *Tracer) StopAll() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running == nil {
		return 0
	}
	t.running.end(errStopped)
	t.detach()
	return 1
}

// greet emits the first event, with the present connections of a client.
func (t *Tracer) greet(o Options, emit func(Event) error) error {
	if o.Filter != "" {
		return emit(Event{At: time.Now(), Text: "Starting trace for topic " + quoted(o.Filter), Existing: new(0)})
	}
	text := "No sessions found for client " + quoted(o.ID.ClientID)
	n := 0
	if i, ok := t.sessions.Get(o.ID); ok {
		n = len(i.Connections)
	}
	if n > 0 {
		text = fmt.Sprintf("Starting trace for %d existing sessions for client %s", n, quoted(o.ID.ClientID))
	}
	return emit(Event{At: time.Now(), Text: text, Existing: &n})
}

// farewell emits the waiting events and the reason of the end, unless the reader has ended the
// trace.
func (r *run) farewell(cause error, emit func(Event) error) error {
	for len(r.events) > 0 {
		if err := r.emitEvent(<-r.events, emit); err != nil {
			return err
		}
	}
	if n := r.dropped.Load(); n > 0 {
		if err := emit(Event{At: time.Now(), Text: fmt.Sprintf("%d packets were omitted because the trace was read too slowly.", n)}); err != nil {
			return err
		}
	}
	switch {
	case errors.Is(cause, ErrRate), errors.Is(cause, errStopped):
		return emit(Event{At: time.Now(), Text: cause.Error()})
	}
	return cause
}

// WantsSession implements session.Tracer.
func (r *run) WantsSession(id message.SessionID) bool { return id == r.o.ID }

// OnPacket implements session.Tracer.
func (r *run) OnPacket(p session.TracedPacket) {
	if !r.rate.admit(p.At, &r.o) {
		r.end(ErrRate)
		return
	}
	r.put(r.event(p))
}

// OnConnectionEnded implements session.Tracer.
func (r *run) OnConnectionEnded(connection, reason string) {
	r.put(Event{At: time.Now(), Connection: connection, Text: "Trace session for " + connection + " stopped: " + reason})
}

func (r *run) put(e Event) {
	select {
	case r.events <- e:
	default:
		r.dropped.Add(1)
	}
}

// admit counts an event; false when there were too many in the interval.
func (w *window) admit(at time.Time, o *Options) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if at.Sub(w.since) >= o.RateInterval {
		w.since, w.count = at, 0
	}
	w.count++
	return w.count <= o.RateMax
}

// followUpDelay is how long the record of a loss or an arrival waits, so that it is usually shown after that of its message. A message
// is reported only when all its destinations have answered.
const followUpDelay = 100 * time.Millisecond

// onRecord implements tap.Watch.Report. Losses have a rate of their own, and never end the trace, because one message can be lost
// for any number of clients.
func (r *run) onRecord(record *tap.Record) {
	isLoss, now := record.Fate == tap.Lost, time.Now()
	switch {
	case isLoss && !r.losses.admit(now, &r.o):
		r.omittedLosses.Add(1)
	case !isLoss && !r.rate.admit(now, &r.o):
		r.end(ErrRate)
	default:
		r.put(Event{At: record.At, Message: record})
	}
}

// gatherRecords returns first and the events that wait behind it, or arrive while first has to wait.
func (r *run) gatherRecords(first Event) []Event {
	events := []Event{first}
	if fate := first.Message.Fate; fate == tap.Lost || fate == tap.Arrived || fate == tap.Answered {
		due := time.After(time.Until(first.At.Add(followUpDelay)))
		for isWaiting := true; isWaiting && len(events) < pending; {
			select {
			case e := <-r.events:
				events = append(events, e)
			case <-due:
				isWaiting = false
			}
		}
	}
	for range len(r.events) {
		events = append(events, <-r.events)
	}
	return events
}

// emitRecords emits first and the events behind it in the order of their times, and then the numbers of omitted losses and messages.
func (r *run) emitRecords(first Event, emit func(Event) error) error {
	events := r.gatherRecords(first)
	slices.SortStableFunc(events, func(a, b Event) int { return a.At.Compare(b.At) })
	if n := r.omittedLosses.Swap(0); n > 0 {
		events = append(events, Event{At: time.Now(), Text: fmt.Sprintf("%d losses were omitted because of the rate limit.", n)})
	}
	if n := r.dropped.Swap(0); n > 0 {
		events = append(events, Event{At: time.Now(), Text: fmt.Sprintf("%d messages were omitted because the trace was read too slowly.", n)})
	}
	for _, e := range events {
		if err := emit(e); err != nil {
			return err
		}
	}
	return nil
}
