package meta

import (
	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// maxDeltaEvents bounds the events that are kept for an observer. Above it a new view is cheaper.
const maxDeltaEvents = 1 << 16

// maxDeltaBytes bounds the entries of those events, which keep overwritten retained messages in memory.
const maxDeltaBytes = 8 << 20

// viewDelta collects the events applied after the entry with which the provisional view ended. If
// that entry was committed, the observer needs only these events instead of a new view.
type viewDelta struct {
	// index and term are those of the last entry in the view. confirmed: a leader has committed
	// that entry, and so all earlier ones.
	index, term uint64
	confirmed   bool
	events      []state.Event
	bytes       int
}

// onApplied adds the events of an entry. It returns nil if the observer needs a new view.
func (p *viewDelta) onApplied(l *raft.Log, events []state.Event) *viewDelta {
	switch {
	case p == nil:
		return nil
	case p.confirmed:
		p.events = append(p.events, events...)
		p.bytes += len(l.Data)
	case l.Index == p.index && l.Term == p.term:
		p.confirmed = true
	case l.Index >= p.index:
		return nil // another entry was committed in place of the last one of the view
	}
	if len(p.events) > maxDeltaEvents || p.bytes > maxDeltaBytes {
		return nil
	}
	return p
}

// eventsSinceView returns the events that turn the view into the committed state, or false if the
// observer needs a new view.
func (p *viewDelta) eventsSinceView() ([]state.Event, bool) {
	if p == nil || !p.confirmed {
		return nil, false
	}
	return append(p.events, state.ViewConfirmed{}), true
}
