package session

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// The Manager remembers the clients that an operator should look at. They have often left again, and the events soon lose them.

// TroubleKind says what is wrong with a client.
type TroubleKind byte

// The kinds.
const (
	// FellBehind: its clean session was ended because it did not keep up.
	FellBehind TroubleKind = iota
	// Loops: it is disconnected again and again for a packet that resending cannot cure.
	Loops
	// Blocks: its queue is full, so publishers wait or are refused.
	Blocks
	troubleKinds
)

// Trouble is a recent problem of one client.
type Trouble struct {
	Kind    TroubleKind
	Session message.SessionID
	Cause   string // of the last time; empty for FellBehind
	Count   int
	Last    time.Time
}

const (
	// maxTroubles is the number of clients that are kept for each kind.
	maxTroubles = 100
	// minLoops is the number of refusals from which a client loops.
	minLoops = 3
)

// retention is the time for which a trouble is reported after it has last occurred. Client libraries reconnect within two minutes.
func (k TroubleKind) retention() time.Duration {
	return [troubleKinds]time.Duration{FellBehind: 15 * time.Minute, Loops: 3 * time.Minute, Blocks: time.Minute}[k]
}

type troubles struct {
	mu     sync.Mutex
	byKind [troubleKinds][]Trouble
}

func (t *troubles) add(latest Trouble) {
	latest.Cause = shorten(latest.Cause)
	latest.Count, latest.Last = 1, time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	list := t.dropOld(latest.Kind)
	if i := slices.IndexFunc(list, func(o Trouble) bool { return o.Session == latest.Session }); i >= 0 {
		latest.Count += list[i].Count
		list[i] = latest
	} else if len(list) < maxTroubles { // those that came first stay, so a fleet of looping devices still reaches minLoops
		t.byKind[latest.Kind] = append(list, latest)
	}
}

func (t *troubles) addFull(full *FullError) {
	if full.Session.ClientID != "" && !full.IsBehind {
		t.add(Trouble{Kind: Blocks, Session: full.Session, Cause: full.Explain()})
	}
}

// dropOld returns the list of a kind. The caller has locked t.mu.
func (t *troubles) dropOld(k TroubleKind) []Trouble {
	oldest := time.Now().Add(-k.retention())
	t.byKind[k] = slices.DeleteFunc(t.byKind[k], func(o Trouble) bool { return o.Last.Before(oldest) })
	return t.byKind[k]
}

// Troubles returns the recent problems of clients, the most frequent first.
func (m *Manager) Troubles() (list []Trouble) {
	t := &m.clientLog.troubles
	t.mu.Lock()
	defer t.mu.Unlock()
	for k := range troubleKinds {
		list = append(list, t.dropOld(k)...)
	}
	slices.SortStableFunc(list, func(a, b Trouble) int { return cmp.Compare(b.Count, a.Count) })
	return slices.DeleteFunc(list, func(o Trouble) bool { return o.Kind == Loops && o.Count < minLoops })
}
