package queue

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"go.uber.org/goleak"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/storetest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// consumer records that it was woken.
type consumer struct {
	woken  chan struct{}
	closed chan packet.Reason
}

func newConsumer() *consumer {
	return &consumer{woken: make(chan struct{}, 1), closed: make(chan packet.Reason, 1)}
}

func (c *consumer) Wake() {
	select {
	case c.woken <- struct{}{}:
	default:
	}
}

func (c *consumer) Close(r packet.Reason) {
	select {
	case c.closed <- r:
	default:
	}
}

// rig is a manager with its store.
type rig struct {
	hasMoved    atomic.Bool // another node owns the session
	t           fataler
	fs          vfs.FS
	store       *msgstore.Store
	wrap        func(Store) Store // may be nil
	m           *Manager
	registry    *metrics.Registry
	seq         uint64
	index       uint64
	headPage    int
	mode        DeliverMode
	defaults    func() Options
	dropped     func(id message.SessionID, m *message.Message, qos byte, reason string)
	groups      Groups
	onlineOnly  func(topic string) bool
	publishWill func(id message.SessionID, w Will, done func(error))
}

type fataler interface {
	Fatal(args ...any)
	Fatalf(format string, args ...any)
	Helper()
}

var sid = message.SessionID{ClientID: "c"}

func newRig(t fataler, disk bool) *rig {
	r := &rig{t: t, headPage: 8}
	if disk {
		r.disk()
	}
	r.start()
	return r
}

// newWrappedRig returns a rig whose queues reach the store through wrap.
func newWrappedRig(t fataler, wrap func(Store) Store) *rig {
	r := &rig{t: t, headPage: 8, wrap: wrap}
	r.disk()
	r.start()
	return r
}

func newCopiedRig(t *testing.T) (*rig, *storetest.Replica) {
	r := newRig(t, true)
	t.Cleanup(r.stop)
	return r, storetest.Attach(r.store)
}

func unlimited() Options { return Options{MaxOnline: -1, MaxOffline: -1} }

func (r *rig) restart() {
	r.stop()
	r.start()
}

// disk gives the rig a store.
func (r *rig) disk() { r.fs = vfs.NewMem() }

func (r *rig) start() {
	if r.registry == nil {
		r.registry = metrics.New()
	}
	cfg := Config{Metrics: r.registry, Settings: surroundings{r: r}, Observer: surroundings{r: r}}
	if r.fs != nil {
		s, err := msgstore.Open(msgstore.Config{Dir: "s", FS: r.fs, MinFreeBytes: -1})
		if err != nil {
			r.t.Fatal(err)
		}
		r.store, cfg.Store = s, s
		if r.wrap != nil {
			cfg.Store = r.wrap(s)
		}
	}
	cfg.Cluster = surroundings{r: r}
	m, err := New(cfg)
	if err != nil {
		r.t.Fatal(err)
	}
	if r.headPage > 0 {
		m.pageSize = r.headPage
	}
	r.m = m
	m.SetGroups(r.groups)
	m.SetWills(surroundings{r: r})
	m.Start()
}

// surroundings answers a Manager from the fields of a rig.
type surroundings struct {
	Standalone
	r *rig
}

func (s surroundings) HasMoved(message.SessionID) bool { return s.r.hasMoved.Load() }

func (s surroundings) IsOnlineOnly(topic string) bool {
	return s.r.onlineOnly != nil && s.r.onlineOnly(topic)
}

func (s surroundings) QueueOptions() Options {
	if s.r.defaults == nil {
		return unlimited()
	}
	return s.r.defaults()
}

func (s surroundings) OnDropped(id message.SessionID, m *message.Message, qos byte, reason string) {
	if s.r.dropped != nil {
		s.r.dropped(id, m, qos, reason)
	}
}

func (s surroundings) Publish(id message.SessionID, w Will, done func(error)) {
	if s.r.publishWill == nil {
		done(nil)
		return
	}
	s.r.publishWill(id, w, done)
}

func (r *rig) stop() {
	r.m.Close()
	if r.store != nil {
		if err := r.store.Close(); err != nil {
			r.t.Fatal(err)
		}
	}
}

func (r *rig) open(o Options, hasSources bool) *Queue {
	r.t.Helper()
	r.index++
	o.Mode = r.mode
	q, err := r.m.Open(OpenRequest{
		ID: sid, Epoch: message.Epoch{Cluster: 1, Index: r.index}, Durable: true, Expiry: message.NeverExpires, Options: o, WillFetch: hasSources,
		SourcesUntil: fields.Flag(hasSources), Stamp: r.index,
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return q
}

func (r *rig) attach(o Options) (*Attachment, *consumer) {
	r.t.Helper()
	c := newConsumer()
	a, err := r.open(o, false).Attach(c)
	if err != nil {
		r.t.Fatal(err)
	}
	return a, c
}

// deliver delivers one message and waits for the result.
func (r *rig) deliver(qos byte) (*message.Message, error) {
	r.seq++
	m := r.message(qos)
	done := make(chan error, 1)
	r.m.Deliver(sid, Delivery{Message: m, QoS: 2}, func(err error) { done <- err })
	return m, <-done
}

// message has the present number.
func (r *rig) message(qos byte) *message.Message {
	return &message.Message{ID: message.ID{Origin: 1, Sequence: r.seq}, Topic: "t", Payload: []byte(fmt.Sprint(r.seq)), QoS: qos}
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// pullNext pulls one packet, waiting to be woken.
func pullNext(a *Attachment, c *consumer) Out {
	for {
		if out := a.Pull(nil, 1); len(out) > 0 {
			return out[0]
		}
		<-c.woken
	}
}

func (r *rig) metric(name string) (v int64) {
	for _, s := range metrics.Aggregate(r.registry.Samples()) {
		if s.Name == name {
			v = s.Value
		}
	}
	return v
}

// drain acknowledges everything and returns the payloads in order.
func (r *rig) drain(a *Attachment, c *consumer, want int) []string {
	r.t.Helper()
	var got []string
	open := 0
	for len(got) < want || open > 0 {
		o := pullNext(a, c)
		switch {
		case o.Pubrel:
			r.must(a.Pubcomp(o.PacketID))
			open--
		case o.QoS == 2:
			got = append(got, string(o.Message.Payload))
			r.must(a.Pubrec(o.PacketID, packet.Success))
			open++
		default:
			got = append(got, string(o.Message.Payload))
			if o.QoS == 1 {
				r.must(a.Puback(o.PacketID))
			}
		}
	}
	return got
}

// alwaysTheirs is an isTheirs that always agrees.
func alwaysTheirs() bool { return true }

func numberRange(from, to int) []string {
	var s []string
	for i := from; i <= to; i++ {
		s = append(s, fmt.Sprint(i))
	}
	return s
}

func TestLimits(t *testing.T) {
	for _, c := range []struct {
		name            string
		disk, lifo      bool
		online, offline int
		override        bool
		want            []string
	}{
		{"fifo keeps the first", true, false, -1, 10, false, numberRange(1, 10)},
		{"fifo in memory", false, false, -1, 10, false, numberRange(1, 10)},
		{"lifo keeps the last", true, true, -1, 3, false, []string{"30", "29", "28"}},
		{"lifo in memory", false, true, -1, 3, false, []string{"30", "29", "28"}},
		{"unlimited", true, false, -1, -1, false, numberRange(1, 30)},
		{"none", true, false, -1, 0, false, nil},
		{"online limit cuts", true, false, 10, -1, false, numberRange(1, 10)},
		{"online limit cuts lifo", true, true, 3, -1, false, []string{"30", "29", "28"}},
		{"online limit overridden", true, false, 10, -1, true, numberRange(1, 30)},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t, c.disk)
			defer r.stop()
			o := Options{MaxOnline: c.online, MaxOffline: c.offline, LIFO: c.lifo, OverrideMaxOnline: c.override, MaxInflight: 1}
			r.open(o, false)
			for range 30 {
				_, _ = r.deliver(1)
			}
			a, k := r.attach(o)
			if d := cmp.Diff(c.want, r.drain(a, k, len(c.want))); d != "" {
				t.Fatal(d)
			}
			if out := a.Pull(nil, 10); len(out) != 0 {
				t.Fatalf("%d more", len(out))
			}
			if n := r.metric("queue_message_drop"); n != int64(30-len(c.want)) {
				t.Fatalf("queue_message_drop %d", n)
			}
		})
	}
}

func TestQoS0Offline(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	r.open(Options{MaxOnline: -1, MaxOffline: -1}, false)
	_, err := r.deliver(0)
	r.must(err)
	if r.metric("queue_message_unhandled") != 1 {
		t.Fatal("not counted")
	}
	if i, _ := r.m.Info(sid); i.Pending != 0 || i.State != Offline {
		t.Fatalf("%+v", i)
	}
}

// TestOnlineOnlyTopic: whatever their QoS, messages of such topics are for connected clients only.
func TestOnlineOnlyTopic(t *testing.T) {
	for _, disk := range []bool{false, true} {
		for qos := range byte(3) {
			t.Run(fmt.Sprintf("disk %v, QoS %d", disk, qos), func(t *testing.T) {
				r := newRig(t, disk)
				defer r.stop()
				only := false
				r.onlineOnly = func(name string) bool { return only && name == "t" }
				a, k := r.attach(unlimited())
				send := func(want int) {
					t.Helper()
					_, err := r.deliver(qos)
					r.must(err)
					if i, _ := r.m.Info(sid); i.Pending+i.Inflight != want {
						t.Fatalf("%d messages in the queue, want %d", i.Pending+i.Inflight, want)
					}
				}
				only = true
				send(1) // connected: as always
				if got := r.drain(a, k, 1); len(got) != 1 {
					t.Fatal(got)
				}
				a.Detach(DetachOptions{Expiry: message.NeverExpires})
				send(0)
				only = false
				if qos > 0 {
					send(1)
				}
				only = true // what waits already stays
				a, k = r.attach(unlimited())
				if want := min(int(qos), 1); want > 0 {
					if d := cmp.Diff([]string{"3"}, r.drain(a, k, 1)); d != "" {
						t.Error(d)
					}
				}
				if n := r.metric("queue_message_unhandled"); n != 1 {
					t.Errorf("%d messages are counted as unhandled", n)
				}
			})
		}
	}
}

func TestWillFormat(t *testing.T) {
	w := Will{
		Message: &message.Message{Topic: "w", Payload: []byte("x"), QoS: 1},
		Delay:   5e9, Expiry: 7, HasExpiry: true, AllowNetsplit: true, SharePolicy: "random", Due: 12345,
	}
	b := w.AppendBinary(nil)
	got, err := DecodeWill(b)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(w, got, cmpopts.IgnoreUnexported(message.Message{})); d != "" {
		t.Fatal(d)
	}
	for i := range b {
		if _, err := DecodeWill(b[:i]); err == nil {
			t.Fatalf("%d bytes decode", i)
		}
	}
}
