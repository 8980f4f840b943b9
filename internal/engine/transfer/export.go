package transfer

import (
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// ExportKeys returns the keys for the new owner of the session, which then drops repetitions of these messages.
// routed are the messages that the session received from publishers on this node and that are not released yet.
func (s *State) ExportKeys(routed []message.ID) []Key {
	keys := s.keys.list()
	for _, id := range routed {
		if k := KeyOf(id, "", ""); !s.keys.Has(k) {
			keys = append(keys, markedElsewhere(k))
		}
	}
	return keys
}

// RewriteKeys returns a write for every slot. After the store has refused key writes, a slot on disk may still say
// that a message is here which has been handed over since. If the session returned, the message would be dropped.
func (s *State) RewriteKeys() (writes []KeyWrite) {
	for _, r := range s.keys.rings {
		for slot, mark := range r.marks {
			writes = append(writes, KeyWrite{Put: true, Slot: uint16(slot), Key: r.key(mark)})
		}
	}
	return writes
}

// HandOver is the event that the new owner has stored m, so this node deletes it. wasWithheld says that
// the message was withheld here, in which case the result of EncodeUnconfirmed has changed.
func (s *State) HandOver(m msgstore.Stored, env Env) (w KeyWrite, wasWithheld bool) {
	return s.moveElsewhere(m, env), s.RemoveWithheld(m.Seq)
}

// moveElsewhere records that only another node has m in its queue from now on.
func (s *State) moveElsewhere(m msgstore.Stored, env Env) KeyWrite {
	if m.Entry.QoS < 2 {
		return KeyWrite{}
	}
	k := KeyOfStored(m)
	if s.keys.locate(k) != here {
		return KeyWrite{}
	}
	return s.keys.put(markedElsewhere(k), 0, env)
}
