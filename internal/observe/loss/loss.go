// Package loss counts undelivered messages by reason, client and topic. Every part of the broker that drops a
// message reports it to a Ledger, so that an operator finds all causes in one place.
package loss

import (
	"container/heap"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Reason is why a message was lost.
type Reason byte

// The reasons. Their names are part of the admin API.
const (
	// QueueFull: the client's queue had reached one of its limits.
	QueueFull Reason = iota
	// Expired: the message expired before it was sent.
	Expired
	// Offline: the client was offline, and the message had QoS 0 or matched online_only_topics.
	Offline
	// SessionEnded: the session ended while the message was waiting or unacknowledged.
	SessionEnded
	// Purged: an operator deleted the message.
	Purged
	// TooLarge: the message was larger than the client accepts, or than max_message_size allows.
	TooLarge
	// NotAuthorized: the client may not read the topic any more.
	NotAuthorized
	// NoMember: no member of a shared group could accept the message.
	NoMember
	// PublishDenied: the publisher was not authorized.
	PublishDenied
	// PublishFailed: the publish was refused because the cluster or the disk was not ready.
	PublishFailed
	// NodeUnreachable: the message had QoS 0, and the link to the subscriber's node was down or too slow.
	NodeUnreachable
	// SpoolFull: the spool for an unreachable node was full.
	SpoolFull
	// NotRetained: the message was routed, but could not be retained or read for later subscribers.
	NotRetained
	// BridgeDropped: a bridge dropped the message.
	BridgeDropped
	// DeadLetter: a shared group gave up a job.
	DeadLetter

	reasons = iota
)

var names = [reasons]string{
	"queue_full", "expired", "offline", "session_ended", "purged", "too_large", "not_authorized", "no_member", "publish_denied", "publish_failed",
	"node_unreachable", "spool_full", "not_retained", "bridge_dropped", "dead_letter",
}

func (r Reason) String() string { return names[r] }

// Loss is some messages that were lost for one reason.
type Loss struct {
	Reason Reason
	// Client did not get them, or was refused when it published; zero if it is not
	// known.
	Client message.SessionID
	// Topic of all of them; empty if it is not known.
	Topic string
	// Messages is their number; 0 stands for one.
	Messages int
	// Message is the lost message, if there is only one and it is in memory. Observers must not change or keep it.
	Message *message.Message
}

// Key names a row: a client, or the first levels of a topic.
type Key struct{ Mountpoint, Name string }

// Row has the losses under one key, by reason.
type Row struct {
	Key
	Counts [reasons]uint64
	// Last is when the last of them was counted, to the minute.
	Last time.Time
	// Partial: the key had no row for a part of the time. Its losses in that part are only in the
	// total.
	Partial bool
}

// Sum is the number of messages.
func (r Row) Sum() (n uint64) {
	for _, c := range r.Counts {
		n += c
	}
	return n
}

// tracked is the number of clients, and of topics, that are counted one by one. It is
// above the hundred that are shown, so that one which is about to be among them is
// counted before.
const tracked = 400

// Ledger counts the losses of a day. Its methods may be called from any goroutine, and under any
// lock. A nil Ledger counts nothing.
type Ledger struct {
	// topicLevels is the number of levels of a topic that make a row.
	topicLevels int
	observer    atomic.Pointer[func(Loss)]
	changes     atomic.Uint64

	mu      sync.Mutex // guards the fields below
	all     series
	clients table
	topics  table
	disks   []Disk
	quarter uint32 // when the tables were last thinned out
}

// New returns an empty Ledger, which distinguishes topics by the given number of levels.
func New(topicLevels int) *Ledger {
	return &Ledger{topicLevels: topicLevels, clients: newTable(), topics: newTable()}
}

// Observe lets fn see every further loss, in addition to earlier observers. fn is called under any lock
// and must not block. Calls of Observe must not overlap.
func (l *Ledger) Observe(fn func(Loss)) {
	all := fn
	if former := l.observer.Load(); former != nil {
		all = func(x Loss) { (*former)(x); fn(x) }
	}
	l.observer.Store(&all)
}

// Add counts a loss.
func (l *Ledger) Add(x Loss) {
	if l == nil {
		return
	}
	if fn := l.observer.Load(); fn != nil {
		(*fn)(x)
	}
	n := uint64(max(x.Messages, 1))
	now := minuteOf(time.Now())
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changes.Add(1)
	l.thin(now)
	l.all.add(now, x.Reason, n)
	if x.Client.ClientID != "" {
		l.clients.add(Key{x.Client.Mountpoint, x.Client.ClientID}, now, x.Reason, n)
	}
	if x.Topic != "" {
		l.topics.add(Key{x.Client.Mountpoint, prefix(x.Topic, l.topicLevels)}, now, x.Reason, n)
	}
}

// thin deletes counts older than a day, every quarter of an hour. l.mu is held.
func (l *Ledger) thin(now uint32) {
	if q := now / quarter; q != l.quarter {
		l.quarter = q
		l.all.fold(now)
		l.clients.thin(now)
		l.topics.thin(now)
	}
}

// maxPrefix limits the part of a topic in a row, in bytes.
const maxPrefix = 256

// prefix returns the first levels of a topic, with /# for those that follow.
func prefix(topic string, levels int) string {
	end := 0
	for range levels {
		i := strings.IndexByte(topic[end:], '/')
		if i < 0 {
			return shorten(topic)
		}
		end += i + 1
	}
	return shorten(topic[:end-1]) + "/#"
}

func shorten(s string) string {
	if len(s) <= maxPrefix {
		return s
	}
	return strings.ToValidUTF8(s[:maxPrefix], "") + "…"
}

// Report has the losses of some time.
type Report struct {
	// From is where that time begins.
	From time.Time
	// Total has all of them, whether there is a row for them or not.
	Total Row
	// Rows are the clients or topics that are counted one by one, in no order.
	Rows []Row
}

// Total returns the losses of the last time, a day at most.
func (l *Ledger) Total(since time.Duration) Report { return l.report(since, nil) }

// Clients returns them by client.
func (l *Ledger) Clients(since time.Duration) Report {
	return l.report(since, func() *table { return &l.clients })
}

// Topics returns them by the first levels of the topic.
func (l *Ledger) Topics(since time.Duration) Report {
	return l.report(since, func() *table { return &l.topics })
}

// Client returns the losses of one client. It has no row if it lost nothing, or if too many other
// clients lost more.
func (l *Ledger) Client(id message.SessionID, since time.Duration) Report {
	if l == nil {
		return Report{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := minuteOf(time.Now())
	from := begin(now, since)
	r := Report{From: timeOf(from)}
	if e := l.clients.by[Key{id.Mountpoint, id.ClientID}]; e != nil {
		r.Total = e.row(now, from)
	}
	return r
}

func (l *Ledger) report(since time.Duration, of func() *table) Report {
	if l == nil {
		return Report{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := minuteOf(time.Now())
	from := begin(now, since)
	l.all.fold(now)
	r := Report{From: timeOf(from)}
	r.Total.Counts, r.Total.Last = l.all.sum(from)
	if of == nil {
		return r
	}
	for _, e := range of().heap {
		if row := e.row(now, from); row.Sum() > 0 {
			r.Rows = append(r.Rows, row)
		}
	}
	return r
}

// table has the keys with the most losses. A new key replaces the one with the fewest, and gets its
// rank. So a key that goes on losing messages stays, even if many others lose one each
// (Space-Saving, Metwally et al. 2005). The counts are those of the key alone.
type table struct {
	by   map[Key]*entry
	heap ranking
	// full: keys have lost their place, so those that come may have been there before.
	full bool
}

type entry struct {
	key  Key
	rank uint64
	at   int // in the heap
	// entered is the minute in which the key got its place, 0 if it was never without.
	entered uint32
	series  series
}

func newTable() table { return table{by: map[Key]*entry{}} }

func (t *table) add(k Key, now uint32, r Reason, n uint64) {
	e := t.by[k]
	if e == nil {
		e = t.enter(k, now)
	}
	e.series.add(now, r, n)
	e.rank += n
	heap.Fix(&t.heap, e.at)
}

func (t *table) enter(k Key, now uint32) *entry {
	e := &entry{key: Key{strings.Clone(k.Mountpoint), strings.Clone(k.Name)}} // not the packet that they are a part of
	if len(t.heap) < tracked {
		if t.full {
			e.entered = now
		}
		heap.Push(&t.heap, e)
	} else {
		t.full = true
		least := t.heap[0]
		delete(t.by, least.key)
		e.rank, e.at, e.entered = least.rank, 0, now
		t.heap[0] = e
	}
	t.by[e.key] = e
	return e
}

// thin removes the keys without losses, and ranks the others anew.
func (t *table) thin(now uint32) {
	kept := t.heap[:0]
	for _, e := range t.heap {
		e.series.fold(now)
		if row := e.row(now, 0); row.Sum() > 0 {
			e.rank = row.Sum()
			kept = append(kept, e)
		} else {
			delete(t.by, e.key)
		}
	}
	clear(t.heap[len(kept):])
	t.heap = kept
	for i, e := range kept {
		e.at = i
	}
	heap.Init(&t.heap)
	t.full = t.full && len(kept) > 0
}

func (e *entry) row(now, from uint32) Row {
	e.series.fold(now)
	r := Row{Key: e.key, Partial: e.entered > from}
	r.Counts, r.Last = e.series.sum(from)
	return r
}

// ranking is a heap with the lowest rank first.
type ranking []*entry

func (r ranking) Len() int           { return len(r) }
func (r ranking) Less(i, j int) bool { return r[i].rank < r[j].rank }
func (r ranking) Swap(i, j int) {
	r[i], r[j] = r[j], r[i]
	r[i].at, r[j].at = i, j
}

// Push implements heap.Interface.
func (r *ranking) Push(x any) {
	e := x.(*entry)
	e.at = len(*r)
	*r = append(*r, e)
}

// Pop implements heap.Interface.
func (r *ranking) Pop() any {
	old := *r
	e := old[len(old)-1]
	old[len(old)-1] = nil
	*r = old[:len(old)-1]
	return e
}
