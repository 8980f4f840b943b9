package transfer

// Verdict says whether a session has received a QoS 2 message before.
type Verdict byte

// The results of Check.
const (
	// New means that the session has not received the message.
	New Verdict = iota
	// Duplicate means that the session has received the message, on this node or on another one.
	Duplicate
	// TooOld means that the message is older than all keys that are left from its node. It is treated as
	// new, although it may be a duplicate.
	TooOld
)

// Check returns the verdict on a delivery that another node may have repeated.
func (s *State) Check(k Key, limits Limits) Verdict {
	switch r := s.keys.findRing(k); {
	case r == nil:
		return New
	case r.findSlot(k.Mark) >= 0:
		return Duplicate
	case r.mayHaveForgotten(k.Mark, limits.Messages):
		return TooOld
	}
	return New
}

// Repeat is the event that a delivery was a Duplicate. Its publisher is still repeating the message, so the key
// stays protected.
func (s *State) Repeat(k Key, env Env) { s.keys.protect(k, env.protectUntil()) }

// HasReceived reports whether the session is known to have received the message, on any node.
func (s *State) HasReceived(k Key) bool { return s.keys.Has(k) }

// Receive is the event that the queue has accepted a message that may be repeated.
func (s *State) Receive(k Key, env Env) KeyWrite { return s.keys.Add(k, env) }

// RecordEarly follows Receive for a stored message. During an import, the keys of the sources may not be here yet, so
// Import has to check the message against them.
func (s *State) RecordEarly(k Key, seq uint64) {
	if s.stage != Importing {
		return
	}
	if s.early == nil {
		s.early = map[Key]uint64{}
	}
	s.early[k] = seq
}

// Revoke is the event that a message has left the queue without reaching the client, so the session may receive it again.
func (s *State) Revoke(k Key) KeyWrite {
	delete(s.early, k)
	return s.keys.remove(k)
}

// RecordRouted is the event that a message, which the session received from a publisher on this node, is about to be
// routed again. The message may have moved to another node with the queue, so that node may still hand it over.
func (s *State) RecordRouted(k Key, env Env) KeyWrite {
	if s.keys.Has(k) {
		return KeyWrite{}
	}
	return s.keys.put(markedElsewhere(k), untilImported, env)
}

// RestoreKey adds a key that was read from the store. The key stays protected until EndSources, because a
// restart may have interrupted an import.
func (s *State) RestoreKey(slot uint16, k Key) { s.keys.restore(slot, k) }
