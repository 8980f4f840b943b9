package copies

import (
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Remote represents, for a queue, the copy that another node keeps of a message. It implements queue.Copy.
type Remote struct {
	table *Table
	remoteKey
	incarnation uint32 // of the node with the copy, when it sent the message
	message     *message.Message
	// Guarded by Table.mu.
	onAnswer   func(bool) // callback of Ask, until the answer
	gone       bool       // the node has failed, and the copy with it
	denied     bool       // the node has given the message to another member
	isParked   bool       // no queue has the message; see park.go
	isReplaced bool       // a parked Remote is responsible for the copy
}

type remoteKey struct {
	node message.NodeID // with the copy
	Key
}

// Track records the copy of a received message. It returns nil if the sender keeps none.
func (t *Table) Track(from peer.Identity, f *peer.Direct) *Remote {
	if !isCopied(f) {
		return nil
	}
	r := &Remote{table: t, remoteKey: remoteKey{from.Node, keyOf(f)}, incarnation: from.Incarnation, message: f.Message}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.remote[r.remoteKey] = r
	return r
}

// Forget is for a message that no session here has taken. Its sender learns that from the answer.
func (r *Remote) Forget() { r.remove() }

// remove takes r out of the table, and reports whether it was responsible for the copy.
func (r *Remote) remove() bool {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	if !r.isReplaced {
		delete(r.table.remote, r.remoteKey)
	}
	return !r.isReplaced
}

// Delete implements queue.Copy: the other node deletes its copy.
func (r *Remote) Delete() {
	if r.remove() {
		r.table.cfg.SendNote(r.node, Note{Kind: Delete, Key: r.Key})
	}
}

// Ask implements queue.Copy: it asks the other node for permission to send the message. If that node has
// failed, its copy is gone, so only this node can deliver the message.
func (r *Remote) Ask(onAnswer func(bool)) {
	r.table.mu.Lock()
	r.onAnswer, r.isParked = onAnswer, false
	gone, denied := r.gone, r.denied
	r.table.mu.Unlock()
	if gone || denied {
		r.answer(!denied)
		return
	}
	r.table.cfg.SendNote(r.node, Note{AskToSend, r.Key, r.incarnation})
	r.parkIfCutOff()
}

// answer calls the callback of Ask, unless it was called before.
func (r *Remote) answer(ok bool) {
	r.table.mu.Lock()
	onAnswer := r.onAnswer
	r.onAnswer = nil
	r.table.mu.Unlock()
	if onAnswer != nil {
		onAnswer(ok)
	}
}
