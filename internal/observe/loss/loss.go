// Package loss counts undelivered messages by reason, client and topic. Every part of the broker that drops a
// message reports it to a Ledger, so that an operator finds all causes in one place.
package loss

import (
	"slices"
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
	// UnconfirmedDropped: a group deleted the dead letter of an unconfirmed job to make room.
	UnconfirmedDropped
	// PublishRefused: the publish was refused because a queue, a group, the memory or the retained messages had no room.
	PublishRefused
	// DeadLetterDropped: a group deleted another dead letter, because of a limit or its expiry.
	DeadLetterDropped
	// HandlerFailed: the handler of an embedding program panicked at a message of QoS 0.
	HandlerFailed

	reasons = iota
)

var names = [reasons]string{
	"queue_full", "expired", "offline", "session_ended", "purged", "too_large", "not_authorized", "no_member", "publish_denied", "publish_failed",
	"node_unreachable", "spool_full", "not_retained", "bridge_dropped", "dead_letter", "unconfirmed_dropped", "publish_refused", "dead_letter_dropped",
	"handler_failed",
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
	// LastSeconds has the Unix time of each reason's last loss, or 0.
	LastSeconds [reasons]uint32
	// Partial: the key had no row for a part of the time. Its losses in that part are only in the
	// total.
	Partial bool
}

// FindLast returns when the last loss was counted, or the zero time.
func (r Row) FindLast() time.Time { return optionalTimeOf(slices.Max(r.LastSeconds[:])) }

// FindLastOf is FindLast for one reason.
func (r Row) FindLastOf(why Reason) time.Time { return optionalTimeOf(r.LastSeconds[why]) }

func optionalTimeOf(seconds uint32) time.Time {
	if seconds == 0 {
		return time.Time{}
	}
	return time.Unix(int64(seconds), 0)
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

// Ledger counts the losses of 30 days. Its methods may be called from any goroutine, and under any
// lock. A nil Ledger counts nothing.
type Ledger struct {
	// topicLevels is the number of levels of a topic that make a row.
	topicLevels int
	observer    atomic.Pointer[func(Loss)]
	changes     atomic.Uint64

	mu         sync.Mutex // guards the fields below
	day, month history
	disks      []Disk
}

// New returns an empty Ledger, which distinguishes topics by the given number of levels.
func New(topicLevels int) *Ledger {
	return &Ledger{
		topicLevels: topicLevels,
		day:         newHistory(scale{exact: hour, step: quarter, span: day}),
		month:       newHistory(scale{step: 6 * hour, span: month}),
	}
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

// Announce tells the observers that a client does not get a message, without counting that as a loss.
func (l *Ledger) Announce(x Loss) {
	if l == nil {
		return
	}
	if fn := l.observer.Load(); fn != nil {
		(*fn)(x)
	}
}

// Add counts a loss.
func (l *Ledger) Add(x Loss) {
	if l == nil {
		return
	}
	l.Announce(x)
	client, topic := Key{x.Client.Mountpoint, x.Client.ClientID}, Key{x.Client.Mountpoint, prefix(x.Topic, l.topicLevels)}
	c := newCell(time.Now(), x.Reason, uint64(max(x.Messages, 1)))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changes.Add(1)
	l.day.add(client, topic, c)
	l.month.add(client, topic, c)
}

// chooseHistory returns the most exact history that covers a time.
func (l *Ledger) chooseHistory(since time.Duration) *history {
	if since <= day*time.Minute {
		return &l.day
	}
	return &l.month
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
	// From is the start of the reported period.
	From time.Time
	// Total has all of them, whether there is a row for them or not.
	Total Row
	// Rows are the clients or topics that are counted one by one, in no order.
	Rows []Row
}

// Total returns the losses of the last time, MaxSince at most.
func (l *Ledger) Total(since time.Duration) Report { return l.report(since, nil) }

// Clients returns them by client.
func (l *Ledger) Clients(since time.Duration) Report {
	return l.report(since, func(h *history) *table { return &h.clients })
}

// Topics returns them by the first levels of the topic.
func (l *Ledger) Topics(since time.Duration) Report {
	return l.report(since, func(h *history) *table { return &h.topics })
}

// Client returns the losses of one client in Total. They are partial if the client may have had to give up its row in that time,
// because too many others lost more.
func (l *Ledger) Client(id message.SessionID, since time.Duration) Report {
	if l == nil {
		return Report{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := minuteOf(time.Now())
	h := l.chooseHistory(since)
	from := h.scale.findStart(now, since)
	r := Report{From: timeOf(from)}
	if e := h.clients.by[Key{id.Mountpoint, id.ClientID}]; e != nil {
		r.Total = e.row(h.scale, now, from)
	} else {
		r.Total.Partial = h.clients.full && h.clients.replacedAt >= from
	}
	return r
}

func (l *Ledger) report(since time.Duration, of func(*history) *table) Report {
	if l == nil {
		return Report{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := minuteOf(time.Now())
	h := l.chooseHistory(since)
	from := h.scale.findStart(now, since)
	h.all.fold(h.scale, now)
	r := Report{From: timeOf(from)}
	h.all.addTo(&r.Total, from)
	if of == nil {
		return r
	}
	for _, e := range of(h).heap {
		if row := e.row(h.scale, now, from); row.Sum() > 0 {
			r.Rows = append(r.Rows, row)
		}
	}
	return r
}

// Disk is a node whose queues were lost. Only that node knew how many messages they had.
type Disk struct {
	Node string
	// Sessions is the number of durable sessions that may have had messages there.
	Sessions int
	At       time.Time
}

// AddDisk records that the queues of some sessions on a node were lost.
func (l *Ledger) AddDisk(node string, sessions int) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changes.Add(1)
	l.disks = append(l.disksSince(MaxSince), Disk{Node: node, Sessions: sessions, At: time.Now()})
}

// Disks returns the disks that were lost in the last time, MaxSince at most, the oldest first.
func (l *Ledger) Disks(since time.Duration) []Disk {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.disksSince(since)
}

// disksSince is Disks for a caller that holds mu.
func (l *Ledger) disksSince(since time.Duration) []Disk {
	return slices.DeleteFunc(slices.Clone(l.disks), func(d Disk) bool { return time.Since(d.At) > since })
}
