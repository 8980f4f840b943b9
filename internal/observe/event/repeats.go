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
	// listedClients is the same for events that differ in their client IDs, because some clients choose a new ID for each attempt.
	listedClients = 20
	repeatPeriod  = 10 * time.Minute
)

// sameness has the fields in which repeats are equal. The port is not among them, because each attempt has another one.
type sameness struct {
	kind                Type
	client              message.SessionID
	address             netip.Addr
	user, reason, topic string
	ignoresClientID     bool
}

// findSameness returns the keys of the two series to which an event belongs.
func (e *Event) findSameness() (ofClient, ofAnyClient sameness) {
	ofClient = sameness{kind: e.Type, client: e.Client, address: e.Peer.Addr(), user: e.User, reason: e.Reason, topic: e.Topic}
	ofAnyClient = ofClient
	ofAnyClient.client.ClientID, ofAnyClient.ignoresClientID = "", true
	return ofClient, ofAnyClient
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
	ofClient, ofAnyClient := e.findSameness()
	own, shared := l.findSeries(ofClient, e.Time), l.findSeries(ofAnyClient, e.Time)
	last := own.last
	switch {
	case own.listed >= listedInFull:
	case shared.listed >= listedClients:
		last = shared.last
	default:
		l.series[ofClient] = series{ends: own.ends, listed: own.listed + 1, last: l.next}
		l.series[ofAnyClient] = series{ends: shared.ends, listed: shared.listed + 1, last: l.next}
		return false
	}
	troubles := &l.rings[ofTroubles]
	counting := troubles.last(troubles.since(last))
	counting.Repeats++
	counting.LastRepeat = e.Time
	if counting.Client != e.Client {
		counting.HasOtherClients, e.HasOtherClients = true, true
	}
	return true
}

// findSeries returns an empty series if the last one has ended. The caller has locked mu.
func (l *Log) findSeries(key sameness, now time.Time) series {
	if s := l.series[key]; now.Before(s.ends) {
		return s
	}
	return series{ends: now.Add(repeatPeriod)}
}

// forgetSeries is called for an event that has left its ring. The caller has locked mu.
func (l *Log) forgetSeries(gone *numbered) {
	ofClient, ofAnyClient := gone.findSameness()
	for _, key := range []sameness{ofClient, ofAnyClient} {
		if l.series[key].last == gone.number {
			delete(l.series, key)
		}
	}
}
