package handover

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// heldPause replaces the pause of a transfer while the messages of a connected client wait for it.
const heldPause = 500 * time.Millisecond

// unlinkedHold is how long a source that is up may lack a link. A node that returns from a cut takes a new incarnation, and connects all
// its links again one by one.
const unlinkedHold = time.Second

// FindHoldTime is queue.Config.FindHoldTime. A source with a link has remote_enqueue_timeout to hand its messages over, from the
// beginning of the transfer or from the last change of a link.
func (r *Receiver) FindHoldTime(id message.SessionID) time.Duration {
	s, ok := r.cfg.Metadata.Session(id)
	if !ok || s.Owner != r.cfg.Self || !s.IsConnected() {
		return 0
	}
	r.mu.Lock()
	waited := time.Since(r.retriedAt)
	r.mu.Unlock()
	awaited := listSources(s, r.cfg.Self) // a merge of the metadata has added them, and their transfer is about to begin
	if t := r.findTransfer(s); t != nil {
		awaited, waited = t.undrained(s), min(waited, time.Since(t.began))
	}
	switch limit := r.cfg.Settings.EnqueueTimeout(); {
	case slices.ContainsFunc(awaited, r.cfg.Nodes.IsUp):
		return max(limit-waited, 0)
	case slices.ContainsFunc(awaited, r.isDeclaredUp):
		return max(min(limit, unlinkedHold)-waited, 0)
	}
	return 0
}

func (r *Receiver) isDeclaredUp(node message.NodeID) bool {
	m, ok := r.cfg.Metadata.Member(node)
	return ok && m.Up
}
