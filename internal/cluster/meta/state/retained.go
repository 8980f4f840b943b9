package state

import (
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

// setRetained makes the message the retained one of its topic; with absent only if there is none.
// The later stamp wins, not the later index. A command that a node proposed before it was isolated
// is committed when the node is back, and must not replace a newer message. Acknowledged messages
// are safe: every member with a lease has applied them, so later ones have a later stamp.
func (s *State) setRetained(c *metapb.Command, record []byte, absent bool) Result {
	m, err := message.Decode(record)
	if err != nil {
		return Result{Err: err}
	}
	key, st := routeKey(m.Mountpoint, m.Topic), stampOf(c)
	r := &Retained{Message: message.Pack(m, s.payloads), Stamp: st}
	old, ok := s.retained.Get(r)
	switch {
	case absent && ok:
		return Result{Existed: []bool{true}}
	case ok && !st.After(old.Stamp) || s.isDeletedAfter(tombRetained, key, st):
		return Result{Existed: []bool{ok}}
	}
	s.retained.Set(r)
	s.emit(RetainedChanged{Mountpoint: m.Mountpoint, Topic: r.Message.Topic(), Message: &r.Message})
	return Result{Existed: []bool{ok}}
}

// deleteRetained deletes the retained message of a topic, or only an expired one if the command has a
// time.
func (s *State) deleteRetained(c *metapb.Command, r *metapb.DeleteRetained) Result {
	key, st := routeKey(r.GetMountpoint(), r.GetTopic()), stampOf(c)
	old, ok := s.retained.Get(retainedAt(r.GetMountpoint(), r.GetTopic()))
	if ok && old.Stamp.After(st) {
		return Result{Existed: []bool{true}}
	}
	if at := r.GetExpiredAt(); at != 0 {
		if !ok || !old.Message.Expired(at) {
			return Result{Existed: []bool{false}} // another message has replaced it
		}
		st = old.Stamp // deletes only the expired message, not a newer one that is not applied yet
	}
	if ok {
		s.retained.Delete(old)
		s.emit(RetainedChanged{Mountpoint: r.GetMountpoint(), Topic: r.GetTopic()})
	}
	s.addTombstone(tombRetained, key, st)
	return Result{Existed: []bool{ok}}
}
