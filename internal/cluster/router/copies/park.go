package copies

import (
	"maps"
	"slices"
)

// A node that is cut off gives no permission, and without a majority nobody declares it down. Its messages must not fill
// the window of their member meanwhile. So they leave the queue and are parked here, and return to their group when the
// permission arrives or the node is declared down.

// ParkWaiting parks the messages that wait for the permission of a node that is cut off.
func (t *Table) ParkWaiting() {
	t.mu.Lock()
	all := slices.Collect(maps.Values(t.remote))
	t.mu.Unlock()
	for _, r := range all {
		r.parkIfCutOff()
	}
}

// parkIfCutOff passes an open question to a successor of r, and tells its queue that another member has the message.
func (r *Remote) parkIfCutOff() {
	t := r.table
	if !t.cfg.IsCutOff(r.node) {
		return
	}
	t.mu.Lock()
	onAnswer := r.onAnswer
	if onAnswer == nil || r.isParked || r.gone || t.remote[r.remoteKey] != r {
		t.mu.Unlock()
		return
	}
	parked := *r
	parked.isParked = true
	parked.onAnswer = func(isGranted bool) {
		if isGranted {
			t.cfg.Resume(parked.message, &parked)
		}
	}
	r.onAnswer, r.isReplaced, t.remote[r.remoteKey] = nil, true, &parked
	t.mu.Unlock()
	onAnswer(false)
}
