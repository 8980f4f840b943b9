// Package event keeps the recent events of a node in memory. Adding an event never waits for readers. A reader
// that is too slow misses events, and is told how many.
package event

import (
	"context"
	"net/netip"
	"sort"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Type is the kind of an event.
type Type byte

// The types. Those that clients cause come first.
const (
	ClientConnected Type = iota + 1
	ClientDisconnected
	ClientRefused
	SessionTakenOver
	ClientSlowed
	MessagesDropped
	PublishDenied
	SubscribeDenied
	ConnectionFailed
	MemberJoined
	MemberLeft
	MemberReached
	MemberLost
	LeaderChanged
	ListenerStarted
	ListenerStopped
	BanAdded
	BanEnded
)

// Event is an incident on a node. Fields that do not apply are empty.
type Event struct {
	Time   time.Time
	Type   Type
	Client message.SessionID
	User   string
	// Peer is the address of the client, invalid for one of this machine. Address is that
	// of a listener, or of a ban.
	Peer    netip.AddrPort
	Address string
	Reason  string
	// Topic, or filter, that was refused.
	Topic string
	// Member is the one that the event is about.
	Member string
	// Repeats is the number of later events that this one stands for, the last of them at LastRepeat.
	Repeats    uint64
	LastRepeat time.Time
	// IsRepeat marks those later events. They are kept only for readers that follow the log.
	IsRepeat bool
	// HasOtherClients: some of the repeats had other client IDs. In a repeat, it says that the event of another client counts it.
	HasOtherClients bool
}

// IsListed reports whether the event belongs in a list of past events. The list of one client also has the repeats that no event of
// that client counts.
func (e *Event) IsListed(isListOfClient bool) bool {
	return !e.IsRepeat || isListOfClient && e.HasOtherClients
}

// Place returns the address of the event's subject; empty if it has none.
func (e *Event) Place() string {
	if e.Peer.IsValid() {
		return e.Peer.String()
	}
	return e.Address
}

// The rings of a Log. Many ordinary connections must displace neither a refusal nor the loss of a member.
const (
	ofConnections = iota
	ofTroubles
	ofCluster
	ofRepeats
	ringCount
)

func (t Type) chooseRing() int {
	switch {
	case t >= MemberJoined:
		return ofCluster
	case t == ClientConnected, t == ClientDisconnected, t == SessionTakenOver:
		return ofConnections
	}
	return ofTroubles
}

// Log has the latest events. Its methods may be called from any goroutine; a nil Log
// keeps none.
type Log struct {
	mu      sync.Mutex // guards the fields below
	rings   [ringCount]ring
	next    uint64          // number of the next event; the first is 1
	changed latch.Broadcast // woken by each event
	// failures and probes limit the events about strangers, see AddFailure and AddProbe.
	failures, probes limiter
	series           map[sameness]series
}

// New returns a Log that keeps the given number of events in each of its rings.
func New(kept int) *Log {
	l := &Log{next: 1, series: map[sameness]series{}}
	for i := range l.rings {
		l.rings[i].size = kept
	}
	return l
}

// Add notes an event; its time is now.
func (l *Log) Add(e Event) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.add(e)
}

// add requires that the caller has locked mu.
func (l *Log) add(e Event) {
	e.Time = time.Now()
	chosen := e.Type.chooseRing()
	if e.IsRepeat = l.foldRepeat(&e); e.IsRepeat {
		chosen = ofRepeats
	}
	r := &l.rings[chosen]
	if chosen == ofTroubles && len(r.s) == r.size {
		l.forgetSeries(r.last(r.size))
	}
	r.put(numbered{l.next, e})
	l.next++
	l.changed.Wake()
}

// maxRead is the number of events that Read copies at a time.
const maxRead = 1000

// FindLatest returns the range of numbers, from inclusive and end exclusive, that has the latest n events for
// which match returns true. match is called with the Log locked.
func (l *Log) FindLatest(n uint32, match func(*Event) bool) (from, end uint64) {
	if l == nil {
		return 1, 1
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	from = l.next
	var visited [ringCount]int
	for n > 0 {
		var newest *numbered
		var chosen int
		for i := range l.rings {
			if r := &l.rings[i]; visited[i] < len(r.s) && (newest == nil || r.last(visited[i]+1).number > newest.number) {
				newest, chosen = r.last(visited[i]+1), i
			}
		}
		if newest == nil {
			break
		}
		if visited[chosen]++; match(&newest.Event) {
			from = newest.number
			n--
		}
	}
	return from, l.next
}

// Read returns the next events with numbers from from up to, but not including, end. It returns at most
// maxRead events, oldest first. next is the number at which to continue, and lost is the number of events
// before next that are no longer kept.
func (l *Log) Read(from, end uint64) (events []Event, next, lost uint64) {
	if l == nil {
		return nil, 1, 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.read(from, end)
}

// read requires that the caller has locked mu.
func (l *Log) read(from, end uint64) (events []Event, next, lost uint64) {
	next = min(end, l.next)
	var left [ringCount]int
	var total int
	for i := range l.rings {
		left[i] = l.rings[i].since(from)
		total += left[i]
	}
	events = make([]Event, 0, min(total, maxRead))
	for range total {
		var oldest *numbered
		var chosen int
		for i := range l.rings {
			if r := &l.rings[i]; left[i] > 0 && (oldest == nil || r.last(left[i]).number < oldest.number) {
				oldest, chosen = r.last(left[i]), i
			}
		}
		if oldest.number >= next || len(events) == maxRead {
			next = min(next, oldest.number)
			break
		}
		events = append(events, oldest.Event)
		left[chosen]--
	}
	return events, next, next - max(from, 1) - uint64(len(events))
}

// Await is Read when there is an event, or when ctx ends.
func (l *Log) Await(ctx context.Context, from uint64) (events []Event, next, lost uint64) {
	for {
		l.mu.Lock()
		if events, next, lost = l.read(from, l.next); next > from {
			l.mu.Unlock()
			return events, next, lost
		}
		changed := l.changed.Next()
		l.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, from, 0
		}
	}
}

type numbered struct {
	number uint64
	Event
}

// ring has the latest events of a kind. It grows to its size as they come.
type ring struct {
	size int
	s    []numbered
	at   int // of the oldest, once it is full
}

func (r *ring) put(e numbered) {
	if len(r.s) < r.size {
		r.s = append(r.s, e)
		return
	}
	r.s[r.at] = e
	r.at = (r.at + 1) % r.size
}

// last returns the nth event from the end; 1 is the newest.
func (r *ring) last(n int) *numbered { return &r.s[(r.at+len(r.s)-n)%len(r.s)] }

// since counts the events from a number on.
func (r *ring) since(from uint64) int {
	return sort.Search(len(r.s), func(n int) bool { return r.last(n+1).number < from })
}
