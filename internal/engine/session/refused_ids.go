package session

import (
	"github.com/mqadmin/mqadmin/internal/base/smallmap"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// A PUBREC with an error code ends its exchange. Paho for Python sends PUBREL nevertheless, and reports only the code of PUBCOMP to
// its program. A connection therefore remembers the packet identifiers that it has refused, and answers their PUBREL with 0x92.

// idSet is a set of packet identifiers, as a bitmap that stores only the words in use. It stays small after a few refusals, which
// matters when they were for lack of memory, and it never has more than 1,024 words. A nil set is empty.
type idSet struct {
	words smallmap.Map[uint16, uint64]
}

func locateID(pid uint16) (index uint16, bit uint64) { return pid / 64, 1 << (pid % 64) }

func (s *idSet) has(pid uint16) bool {
	if s == nil {
		return false
	}
	index, bit := locateID(pid)
	word, _ := s.words.Get(index)
	return word&bit != 0
}

func (s *idSet) add(pid uint16) {
	index, bit := locateID(pid)
	word, _ := s.words.Get(index)
	s.words.Set(index, word|bit)
}

func (s *idSet) remove(pid uint16) {
	index, bit := locateID(pid)
	word, _ := s.words.Get(index)
	word &^= bit
	if word == 0 {
		s.words.Delete(index)
	} else {
		s.words.Set(index, word)
	}
}

// trackRefusal records whether an acknowledgement refuses a QoS 2 message, and gives the PUBCOMP of such a message its error code.
// It is called when the acknowledgement is encoded, so it sees every kind of refusal, in the order of the client's packets.
// The caller has locked o.mu.
func (o *output) trackRefusal(a *ackSlot) {
	switch {
	case a.kind == packet.TypePubrec && a.reason.Failed():
		if o.refused == nil {
			o.refused = &idSet{}
		}
		o.refused.add(a.pid)
	case !o.refused.has(a.pid):
	case a.kind == packet.TypePubcomp: // the identifier stays in the set, because the client may repeat its PUBREL
		a.reason = packet.PacketIdentifierNotFound
	default: // the client has used the identifier for another PUBLISH
		o.refused.remove(a.pid)
	}
}
