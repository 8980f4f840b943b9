package event

import (
	"net/netip"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file keeps one client that tries again and again from displacing the refusals of all others.

const (
	// listedInFull equal events are listed within repeatPeriod. The last of them counts the further ones.
	listedInFull = 5
	repeatPeriod = 10 * time.Minute
)

// sameness has the fields in which repeats are equal. The port is not among them, because each attempt has another one.
type sameness struct {
	kind                Type
	client              message.SessionID
	address             netip.Addr
	user, reason, topic string
}

func (e *Event) findSameness() sameness {
	return sameness{e.Type, e.Client, e.Peer.Addr(), e.User, e.Reason, e.Topic}
}

// series is a run of equal events. It is forgotten with its last listed event, so the size of that ring limits their number.
type series struct {
	ends   time.Time
	listed int
	last   uint64 // number of the last listed event
}

// foldRepeat counts the next event in an earlier one if it can, and reports that. The caller has locked mu.
func (l *Log) foldRepeat(e *Event) (isFolded bool) {
	if e.Type != ClientRefused && e.Type != PublishDenied && e.Type != SubscribeDenied {
		return false
	}
	key := e.findSameness()
	s := l.series[key]
	if !e.Time.Before(s.ends) {
		s = series{ends: e.Time.Add(repeatPeriod)}
	}
	if s.listed < listedInFull {
		l.series[key] = series{ends: s.ends, listed: s.listed + 1, last: l.next}
		return false
	}
	troubles := &l.rings[ofTroubles]
	counting := troubles.last(troubles.since(s.last))
	counting.Repeats++
	counting.LastRepeat = e.Time
	return true
}

// forgetSeries is called for an event that has left its ring. The caller has locked mu.
func (l *Log) forgetSeries(gone *numbered) {
	if key := gone.findSameness(); l.series[key].last == gone.number {
		delete(l.series, key)
	}
}
