package bench

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// flow is one run with publishers and subscribers.
type flow struct {
	Spec
	base      time.Time
	pubs      []*publisher
	subs      []*subscriber
	published atomic.Int64
	delivered atomic.Int64
	senders   atomic.Int32 // goroutines that may still publish
	measuring atomic.Bool
	stopped   atomic.Bool
	ending    atomic.Bool
	failed    chan error
	wg        sync.WaitGroup
}

// publisher sends its messages in windows.
type publisher struct {
	f         *flow
	c         *connection
	index     int
	head      []byte // the packet up to the payload
	pidAt     int    // where in head the packet identifier is, 0 none
	sent      atomic.Int64
	delivered atomic.Int64 // copies of its messages that have arrived
	completed atomic.Int64 // acknowledged messages
	kick      chan struct{}
	out       []byte
	// sentAt has the times of the unacknowledged messages, by sequence number modulo the window. It is nil without Spec.TimeAcks.
	sentAt     []atomic.Uint64
	ackLatency histogram
}

func runFlow(ctx context.Context, s Spec) (Result, error) {
	f := &flow{Spec: s, base: time.Now(), failed: make(chan error, s.Publishers+s.Subscribers+1)}
	defer f.close()
	if err := f.open(ctx); err != nil {
		return Result{}, err
	}
	for _, s := range f.subs {
		f.wg.Go(func() { f.note(s.run()) })
	}
	for _, p := range f.pubs {
		f.wg.Go(func() { f.note(p.acks()) })
		if s.Kind == Flow {
			f.startSender(p.run)
		}
	}
	if s.Kind == Rate {
		f.startSender(f.pace)
	}
	r, err := f.measure(ctx)
	if err != nil {
		return Result{}, err
	}
	if err := f.complete(ctx); err != nil {
		return Result{}, err
	}
	f.close()
	var all histogram
	for _, s := range f.subs {
		all.merge(&s.latency)
	}
	r.P50, r.P99 = all.quantile(0.50), all.quantile(0.99)
	var acks histogram
	for _, p := range f.pubs {
		acks.merge(&p.ackLatency)
	}
	r.AckP50 = acks.quantile(0.50)
	return r, nil
}

// startSender runs a function that publishes until the flow is stopped.
func (f *flow) startSender(send func() error) {
	f.senders.Add(1)
	f.wg.Go(func() {
		defer f.senders.Add(-1)
		f.note(send())
	})
}

// open connects all clients, subscribers first.
func (f *flow) open(ctx context.Context) error {
	for i := range f.Subscribers {
		c, err := dial(ctx, login{
			address: f.Address, version: f.Version, id: fmt.Sprintf("bench-sub-%d", i), persistent: f.Persistent,
			filter: f.filter(i), qos: f.QoS, buffer: 32 << 10,
		})
		if err != nil {
			return err
		}
		if f.AtSocket {
			if err := c.stampArrivals(); err != nil {
				return err
			}
		}
		s := &subscriber{f: f, c: c, last: make([]int64, f.Publishers), fresh: make([]int64, f.Publishers)}
		f.subs = append(f.subs, s)
	}
	for i := range f.Publishers {
		c, err := dial(ctx, login{
			address: cmp.Or(f.PublishAt, f.Address), version: f.Version, id: fmt.Sprintf("bench-pub-%d", i), buffer: 16 << 10,
		})
		if err != nil {
			return err
		}
		p := &publisher{f: f, c: c, index: i, kick: make(chan struct{}, 1)}
		if f.TimeAcks {
			p.sentAt = make([]atomic.Uint64, f.Window)
		}
		p.encode(f.topic(i))
		f.pubs = append(f.pubs, p)
	}
	return nil
}

// close ends all connections and waits for the goroutines that use them.
func (f *flow) close() {
	f.ending.Store(true)
	f.stop()
	for _, s := range f.subs {
		s.c.abort()
	}
	for _, p := range f.pubs {
		p.c.abort()
	}
	f.wg.Wait()
}

// stop ends publishing.
func (f *flow) stop() {
	f.stopped.Store(true)
	for _, p := range f.pubs {
		latch.Signal(p.kick)
	}
}

func (f *flow) note(err error) {
	if err != nil && !f.ending.Load() {
		f.failed <- err
	}
}

// measure waits for the warm-up and measures the flow.
func (f *flow) measure(ctx context.Context) (r Result, err error) {
	if f.First == 0 {
		err = f.sleep(ctx, f.Warmup)
	}
	if err != nil {
		return r, err
	}
	f.measuring.Store(true)
	began, units := time.Now(), f.delivered.Load()
	cpu, err := f.cpu()
	if err != nil {
		return r, err
	}
	if f.First > 0 {
		units = 0
		err = f.awaitDelivered(ctx, f.First)
	} else {
		err = f.sleep(ctx, f.Measure)
	}
	if err != nil {
		return r, err
	}
	end, err := f.cpu()
	if err != nil {
		return r, err
	}
	r = Result{Units: f.delivered.Load() - units, Seconds: time.Since(began).Seconds(), CPU: end - cpu}
	f.measuring.Store(false)
	r.RSS, err = residentBytes(f.PID)
	return r, err
}

// awaitDelivered waits until so many copies have arrived.
func (f *flow) awaitDelivered(ctx context.Context, want int64) error {
	for last, progress := int64(0), time.Now(); last < want; {
		if err := f.sleep(ctx, time.Millisecond); err != nil {
			return err
		}
		if n := f.delivered.Load(); n > last {
			last, progress = n, time.Now()
		} else if time.Since(progress) > f.Patience {
			return fmt.Errorf("%w: nothing was delivered for %v", errBehaviour, f.Patience)
		}
	}
	return nil
}

// sleep waits for d, and fails when something goes wrong or nothing goes on.
func (f *flow) sleep(ctx context.Context, d time.Duration) error {
	end := time.After(d)
	for {
		before := f.delivered.Load()
		select {
		case <-end:
			return nil
		case err := <-f.failed:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(f.Patience):
		}
		if f.delivered.Load() == before {
			return fmt.Errorf("%w: nothing was delivered for %v", errBehaviour, f.Patience)
		}
	}
}

// complete stops publishing and waits until everything has arrived and is
// acknowledged.
func (f *flow) complete(ctx context.Context) error {
	f.stop()
	progress, last := time.Now(), int64(-1)
	for !f.done() {
		select {
		case err := <-f.failed:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Millisecond):
		}
		if n := f.delivered.Load(); n != last {
			progress, last = time.Now(), n
		} else if time.Since(progress) > f.Patience {
			return fmt.Errorf("%w: %d messages published, %d copies of %d delivered", errBehaviour,
				f.published.Load(), n, f.published.Load()*f.copies())
		}
	}
	if got, want := f.delivered.Load(), f.published.Load()*f.copies(); got != want {
		return fmt.Errorf("%w: %d deliveries instead of %d", errBehaviour, got, want)
	}
	return nil
}

func (f *flow) done() bool {
	if f.senders.Load() > 0 || f.delivered.Load() < f.published.Load()*f.copies() {
		return false
	}
	for _, p := range f.pubs {
		if f.QoS > 0 && p.completed.Load() < p.sent.Load() {
			return false
		}
	}
	return true
}

// encode makes the part of the packet that is always the same.
func (p *publisher) encode(topic string) {
	b := packet.AppendPublish(nil, p.f.Version, &packet.Publish{
		QoS: p.f.QoS, PacketID: 1, Topic: topic, Payload: make([]byte, Payload),
	})
	p.head = b[:len(b)-Payload]
	if p.f.QoS > 0 {
		p.pidAt = 2 + 2 + len(topic) // the remaining length of these packets has one byte
	}
}

// credit is the number of messages that may be sent now.
func (p *publisher) credit() int64 {
	sent, copies := p.sent.Load(), p.f.copies()
	free := int64(p.f.Window) - (sent*copies-p.delivered.Load()+copies-1)/copies
	if p.f.QoS > 0 {
		free = min(free, int64(p.f.Window)-(sent-p.completed.Load()))
	}
	return free
}

// run publishes half a window at a time, until it is stopped.
func (p *publisher) run() error {
	for !p.f.stopped.Load() {
		n := p.credit()
		if n < int64(max(1, p.f.Window/2)) {
			<-p.kick
			continue
		}
		if err := p.send(int(n)); err != nil {
			return err
		}
	}
	return nil
}

// send writes n messages in one go.
func (p *publisher) send(n int) error {
	p.out = p.out[:0]
	seq := p.sent.Load()
	now := uint64(time.Since(p.f.base))
	for range n {
		seq++
		if p.sentAt != nil {
			p.sentAt[seq%int64(len(p.sentAt))].Store(now)
		}
		at := len(p.out)
		p.out = append(p.out, p.head...)
		if p.pidAt > 0 {
			binary.BigEndian.PutUint16(p.out[at+p.pidAt:], uint16((seq-1)%65535+1))
		}
		var payload [Payload]byte
		binary.BigEndian.PutUint64(payload[0:], now)
		binary.BigEndian.PutUint32(payload[8:], uint32(p.index))
		binary.BigEndian.PutUint64(payload[12:], uint64(seq))
		p.out = append(p.out, payload[:]...)
	}
	p.sent.Store(seq)
	p.f.published.Add(int64(n))
	_, err := p.c.Write(p.out)
	return err
}

// acks reads the broker's acknowledgements.
func (p *publisher) acks() error {
	var out []byte
	for {
		out = out[:0]
		for {
			f, n, err := next(p.c.in, p.f.Version)
			if err != nil {
				return err
			}
			if n == 0 {
				break
			}
			p.c.in = p.c.in[n:]
			switch packet.Type(f.kind) {
			case packet.TypePubrec:
				out = appendAck(out, packet.TypePubrel, f.pid)
			case packet.TypePuback, packet.TypePubcomp:
				p.timeAck()
				p.completed.Add(1)
			default:
				return fmt.Errorf("%w: a publisher got packet type %d", errBehaviour, f.kind)
			}
		}
		if len(out) > 0 {
			if _, err := p.c.Write(out); err != nil {
				return err
			}
		}
		latch.Signal(p.kick)
		if err := p.c.fill(); err != nil {
			return err
		}
	}
}

// timeAck records the latency of the oldest unacknowledged message. Acknowledgements arrive in order [MQTT-4.6.0-2].
func (p *publisher) timeAck() {
	if p.sentAt != nil && p.f.measuring.Load() {
		sent := p.sentAt[(p.completed.Load()+1)%int64(len(p.sentAt))].Load()
		p.ackLatency.add(uint64(time.Since(p.f.base)) - sent)
	}
}
