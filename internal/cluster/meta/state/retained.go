package state

import (
	"hash/fnv"

	"github.com/mqadmin/mqadmin/internal/base/sorted"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func newRetainedTree() sorted.Set[*Retained] {
	return sorted.NewSet(func(a, b *Retained) bool { return a.Message.Key() < b.Message.Key() })
}

// retainedAt returns an item with which the tree is searched for a topic.
func retainedAt(mountpoint, topic string) *Retained {
	return &Retained{Message: message.PackKey(mountpoint, topic)}
}

// ShareWith makes s use the memory of another view for the retained messages that both have, until it is called with nil. A
// node that starts or catches up has two states with nearly the same content.
func (s *State) ShareWith(sibling *View) { s.sibling = sibling }

// packRetained returns the form in which the state keeps m.
func (s *State) packRetained(m *message.Message, st Stamp, w writer) *Retained {
	store := s.payloads
	if s.local { // the command stays in memory until a quorum commits it, so its payload has to count as memory
		store = nil
	}
	r := &Retained{Message: message.Pack(m, store), Stamp: st, writer: w}
	if s.sibling == nil {
		return r
	}
	known, ok := s.sibling.retained.Get(r)
	isSameWrite := ok && known.Stamp == st && known.writer == w
	if isSameWrite && known.Message.IsCopyOf(&r.Message) {
		return known
	}
	return r
}

// setRetained makes the message the retained one of its topic; with absent only if there is none.
// The later stamp wins, not the later index. A command that a node proposed before it was isolated
// is committed when the node is back, and must not replace a newer message. Acknowledged messages
// are safe: every member with a lease has applied them, so later ones have a later stamp. retainedWrite has the exception.
func (s *State) setRetained(c *metapb.Command, record []byte, absent bool) Result {
	m, err := message.Decode(record)
	if err != nil {
		return Result{Err: err}
	}
	w := s.describeWrite(c, m.Mountpoint, c.GetSetRetained().GetWriter())
	deleted, _ := s.tombstones.Get(tombRetained + routeKey(m.Mountpoint, m.Topic))
	r := s.packRetained(m, w.stamp, w.writer)
	old, ok := s.retained.Get(r)
	switch {
	case absent && ok:
		return Result{Existed: []bool{true}}
	case ok && w.isReplacedBy(old.writer), w.isReplacedBy(deleted.writer):
		return Result{Err: ErrSuperseded}
	case ok && (w.stamp == old.Stamp || w.losesTo(old.Stamp, old.writer)), w.losesTo(deleted.stamp, deleted.writer):
		return Result{Existed: []bool{ok}}
	}
	s.retained.Set(r)
	s.emit(RetainedChanged{Mountpoint: m.Mountpoint, Topic: r.Message.Topic(), Message: &r.Message})
	return Result{Existed: []bool{ok}}
}

// deleteRetained deletes the retained message of a topic, or only an expired one if the command has a
// time.
func (s *State) deleteRetained(c *metapb.Command, r *metapb.DeleteRetained) Result {
	key, w := tombRetained+routeKey(r.GetMountpoint(), r.GetTopic()), s.describeWrite(c, r.GetMountpoint(), r.GetWriter())
	old, ok := s.retained.Get(retainedAt(r.GetMountpoint(), r.GetTopic()))
	if ok && w.isReplacedBy(old.writer) {
		return Result{Err: ErrSuperseded}
	}
	if ok && w.losesTo(old.Stamp, old.writer) {
		return Result{Existed: []bool{true}}
	}
	if at := r.GetExpiredAt(); at != 0 {
		if !ok || !old.Message.Expired(at) {
			return Result{Existed: []bool{false}} // another message has replaced it
		}
		w.stamp, w.writer = old.Stamp, old.writer // deletes only the expired message, not a newer one that is not applied yet
	}
	if ok {
		s.retained.Delete(old)
		s.emit(RetainedChanged{Mountpoint: r.GetMountpoint(), Topic: r.GetTopic()})
	}
	if earlier, _ := s.tombstones.Get(key); w.losesTo(earlier.stamp, earlier.writer) {
		w.stamp, w.writer = earlier.stamp, earlier.writer
	}
	s.tombstones.Set(key, tombstone{stamp: w.stamp, index: s.index, writer: w.writer})
	return Result{Existed: []bool{ok}}
}

// writer is the connection that has set or deleted a retained message. It is zero if there was none, and below LevelV06.
type writer struct {
	client     uint64 // hash of the client id
	connection uint64 // Stamp.Time of its registration
}

// retainedWrite is a command that sets or deletes a retained message.
//
// Its stamp is the time at which a node read the PUBLISH, or found the will due. That can be long after the client has left the
// connection. For example, a client loses node A, connects to node B, and retains "online". A then notices the loss, and retains the
// will "offline" with a later stamp. To keep "online", the writes of one client are ordered by their connections first.
type retainedWrite struct {
	stamp  Stamp
	writer writer
	// isRegistered: the connection has the session. After a netsplit, that may be the earlier of two; see isConnectedToMajority.
	isRegistered bool
}

func (s *State) describeWrite(c *metapb.Command, mountpoint string, by *metapb.Writer) retainedWrite {
	w := retainedWrite{stamp: stampOf(c)}
	if by == nil || s.level < LevelV06 {
		return w
	}
	h := fnv.New64a()
	h.Write([]byte(by.GetClient()))
	w.writer = writer{client: h.Sum64(), connection: by.GetConnection()}
	cur, ok := s.Session(message.SessionID{Mountpoint: mountpoint, ClientID: by.GetClient()})
	w.isRegistered = ok && cur.Stamp.Time == by.GetConnection()
	return w
}

// isReplacedBy reports whether other is a later connection of the same client, and the connection of w has lost the session.
func (w retainedWrite) isReplacedBy(other writer) bool {
	return w.writer.client == other.client && w.writer.connection < other.connection && !w.isRegistered
}

// losesTo reports whether a stored value or deletion, with the given stamp and writer, wins against w.
func (w retainedWrite) losesTo(stamp Stamp, other writer) bool {
	isSuccessor := w.writer.client == other.client && w.writer.connection > other.connection
	return w.isReplacedBy(other) || !isSuccessor && stamp.After(w.stamp)
}
