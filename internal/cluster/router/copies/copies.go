// Package copies protects the messages of shared group members with clean sessions against the failure of their node.
// Such a member's queue is only in memory. A node that sends a message to a member on another node therefore keeps
// a copy until the client has received it, and sends the copy to another member if that node fails. MQTT does not
// require this, but the broker promises that the failure of one node loses no acknowledged message.
//
// A QoS 2 message must not go to another member once it may have been sent to the client [MQTT-4.8.2-5].
// So the member's node asks for permission before it sends the message. The nodes exchange Notes:
//
//	Kept, on the node with the copy       Remote, on the member's node
//	Keep, then the message ─────────────▶ Track
//	       ◀───────────────── AskToSend   Ask, only for QoS 2
//	Allow, or after a redispatch Deny ──▶
//	Remove ◀──────────────────── Delete   Delete, when the client has the message
//
//	Find ───────────────────────────────▶ after a lost answer or a restart
//	redispatch ◀────────────── NotFound
package copies

import (
	"errors"
	"sync"

	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Config has the dependencies and settings of a Table.
type Config struct {
	// Incarnation of this node when the process started.
	Incarnation uint32
	// MaxBytes limits the copies for the members on one other node; 0 means no limit.
	MaxBytes int
	// SendNote sends a note to a node, in order and without blocking.
	SendNote func(to message.NodeID, n Note)
	// Redispatch sends a message to another member of its group.
	Redispatch func(m *message.Message, group, filter string)
	// OnLost reports a QoS 2 message that the client may not have received before its node failed.
	OnLost func(m *message.Message)
	// IsCutOff reports whether a node is unreachable while there is no majority that could declare it down.
	IsCutOff func(node message.NodeID) bool
	// Resume sends a parked message to a member of its group, which takes over r.
	Resume func(m *message.Message, r *Remote)
}

// Table has the copies that this node keeps, and those that other nodes keep for members here.
type Table struct {
	cfg Config

	mu     sync.Mutex // guards the fields below
	kept   map[Key]*Kept
	bytes  map[message.NodeID]int // size of the kept copies for each node
	down   map[message.NodeID]bool
	remote map[remoteKey]*Remote
}

// Key identifies a copy: a message and the group to which it was sent.
type Key struct {
	ID            message.ID
	Group, Filter string
}

// Kept is the copy of a message that was sent to a member on another node.
type Kept struct {
	table     *Table
	key       Key
	node      message.NodeID
	message   *message.Message
	mayBeSent bool // the member's node has permission to send a QoS 2 message
}

// Errors of Keep.
var (
	ErrFull     = errors.New("too many messages are waiting for an acknowledgement from the other node")
	ErrNodeDown = errors.New("the node is down, and its clean sessions have ended")
)

// New returns an empty table.
func New(c Config) *Table {
	return &Table{cfg: c, kept: map[Key]*Kept{}, bytes: map[message.NodeID]int{}, down: map[message.NodeID]bool{}, remote: map[remoteKey]*Remote{}}
}

// Count returns the number of copies that this node keeps.
func (t *Table) Count() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return int64(len(t.kept))
}

// isCopied reports whether the sender of a frame keeps a copy of its message.
func isCopied(f *peer.Direct) bool { return f.Clean && min(f.QoS, f.Message.QoS) > 0 }

func keyOf(f *peer.Direct) Key { return Key{f.Message.ID, f.Group, f.Filter} }

// Keep stores a copy of the message in a frame that is about to be sent to a node. It returns nil if no
// copy is needed. The frame must not be sent if Keep fails: the copies for a node that is down were
// redispatched already, and nothing would redispatch this one.
func (t *Table) Keep(to message.NodeID, f *peer.Direct) (*Kept, error) {
	if !isCopied(f) {
		return nil, nil //nolint:nilnil // most messages need no copy
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.down[to]:
		return nil, ErrNodeDown
	case t.cfg.MaxBytes > 0 && t.bytes[to]+f.Message.Size() > t.cfg.MaxBytes:
		return nil, ErrFull
	}
	k := &Kept{table: t, key: keyOf(f), node: to, message: f.Message}
	t.remove(t.kept[k.key])
	t.kept[k.key] = k
	t.bytes[to] += k.message.Size()
	return k, nil
}

// remove deletes a copy and reports whether the table had it. The caller holds mu.
func (t *Table) remove(k *Kept) bool {
	if k == nil || t.kept[k.key] != k {
		return false
	}
	delete(t.kept, k.key)
	t.bytes[k.node] -= k.message.Size()
	return true
}

// Remove deletes the copy. It returns false if the copy was deleted before, because another member has
// the message, and if k is nil.
func (k *Kept) Remove() bool {
	if k == nil {
		return false
	}
	k.table.mu.Lock()
	defer k.table.mu.Unlock()
	return k.table.remove(k)
}

// Find asks the member's node whether it has the message.
func (k *Kept) Find() { k.table.cfg.SendNote(k.node, Note{Kind: Find, Key: k.key}) }

// mayBeReceived reports whether the client may have a message that no other client may get then.
func (k *Kept) mayBeReceived() bool { return k.message.QoS > 1 && k.mayBeSent }

// redispatch sends the message to another member, because the node does not have it any more.
func (k *Kept) redispatch() {
	switch {
	case !k.Remove():
	case k.mayBeReceived():
		k.table.cfg.OnLost(k.message)
	default:
		k.table.cfg.Redispatch(k.message, k.key.Group, k.key.Filter)
	}
}

// SetUp records whether a node is up.
func (t *Table) SetUp(node message.NodeID, up bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.down[node] = !up
}

// OnNodeChanged handles the failure, return, restart and removal of a node, after SetUp. The messages of
// members on a failed node are redispatched, unless their clients may have them. A node that has returned
// is asked which messages it still has.
func (t *Table) OnNodeChanged(node message.NodeID, removed bool) {
	var calls []func() // without the lock
	t.mu.Lock()
	for key, r := range t.remote {
		if key.node == node {
			r.gone = true
			calls = append(calls, func() { r.answer(true) })
		}
	}
	for _, k := range t.kept {
		switch {
		case k.node != node:
		case removed, t.down[node] && !k.mayBeReceived():
			calls = append(calls, k.redispatch)
		default:
			calls = append(calls, k.Find)
		}
	}
	t.mu.Unlock()
	for _, call := range calls {
		call()
	}
}
