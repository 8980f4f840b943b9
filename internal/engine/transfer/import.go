package transfer

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Part is the event that a source has handed over a part of its queue.
type Part struct {
	Pull
	// Messages have the sequence numbers that they had at the source.
	Messages []msgstore.Stored
	// Unconfirmed are the sequence numbers of the messages that were withheld at the source.
	Unconfirmed []uint64
	// Keys is the result of ExportKeys at the source.
	Keys []Key
	// Last says that the source has no further messages at present.
	Last bool
	// Withheld are the messages of this queue that SeqsToCompare asks for.
	Withheld []msgstore.Stored
}

// Imported is the result of Import. All of it has to be stored in one batch.
type Imported struct {
	// Delete are the sequence numbers of withheld messages that the source has, or has delivered, too.
	Delete []uint64
	// DeleteWaiting is Delete for messages that were delivered to this queue during the import.
	DeleteWaiting []uint64
	// Enqueue lists the messages of the part that are not duplicates.
	Enqueue []Placement
	Keys    []KeyWrite
	// SaveUnconfirmed says that the result of EncodeUnconfirmed has to be stored.
	SaveUnconfirmed bool
	// AdoptInbound says that the inbound packet identifiers of the source are still valid.
	AdoptInbound bool
	// Untracked counts the messages that were too many to be compared with those of other sources.
	Untracked int
}

// Placement says where an imported message goes.
type Placement struct {
	Index int    // in Part.Messages
	Seq   uint64 // in this queue
	// Withheld says that the message must not be sent until Confirm releases it.
	Withheld bool
}

func (r *Imported) addKey(w KeyWrite) {
	if w.Put {
		r.Keys = append(r.Keys, w)
	}
}

// SeqsToCompare returns the withheld messages that Import has to compare with a part of p, as ascending
// lists of sequence numbers. The caller reads them into Part.Withheld.
func (s *State) SeqsToCompare(p Pull) (lists [][]uint64) {
	for _, u := range s.unconfirmed {
		if earlierInPull := u.isFrom(p) && p.From > 0; !earlierInPull {
			lists = append(lists, u.Seqs)
		}
	}
	return lists
}

// Import is the event that a part has arrived. A draining queue refuses the part and returns false, because
// the next owner's confirmation would delete messages that it has not fetched.
func (s *State) Import(p Part, env Env) (r Imported, ok bool) {
	if s.stage == Draining {
		return r, false
	}
	s.dropWithheldDuplicates(p, env, &r)
	s.dropEarlyDuplicates(p, env, &r)
	s.placeMessages(p, env, &r)
	s.mergeKeys(p, env, &r)
	r.SaveUnconfirmed = len(s.unconfirmed) > 0
	// Otherwise the client may have used the identifiers for other messages since.
	r.AdoptInbound = p.Inbound && !p.SendAsNew && !s.hadConnection
	return r, true
}

// dropWithheldDuplicates deletes the withheld messages that the source has too. The source hands them over
// itself, or knows that the client has received them.
func (s *State) dropWithheldDuplicates(p Part, env Env, r *Imported) {
	for _, u := range s.unconfirmed {
		if u.isFrom(p.Pull) && p.From == 0 { // a new pull from that source does not confirm the earlier one
			u.Source, u.Epoch = AnySource, message.Epoch{}
		}
	}
	if len(p.Withheld) == 0 {
		return
	}
	atSource := p.keysAtSource()
	for _, m := range p.Withheld {
		if k := KeyOfStored(m); atSource[k] {
			r.Delete = append(r.Delete, m.Seq)
			r.addKey(s.moveElsewhere(m, env))
			delete(s.imported, k)
			s.RemoveWithheld(m.Seq)
		}
	}
}

// dropEarlyDuplicates deletes the messages that another node has repeated during the import, and that the source has
// or has delivered. No client has seen these copies, because none is attached yet.
func (s *State) dropEarlyDuplicates(p Part, env Env, r *Imported) {
	if s.stage != Importing || len(s.early) == 0 {
		return
	}
	atSource := p.keysAtSource()
	for k, seq := range s.early {
		if atSource[k] {
			r.DeleteWaiting = append(r.DeleteWaiting, seq)
			r.addKey(s.keys.put(markedElsewhere(k), 0, env))
			delete(s.early, k)
		}
	}
}

// keysAtSource returns the keys of the QoS 2 messages that the source has, or that the client received there.
func (p Part) keysAtSource() map[Key]bool {
	keys := make(map[Key]bool, len(p.Keys)+len(p.Messages))
	for _, k := range p.Keys {
		if k.Mark&markElsewhere == 0 {
			keys[k] = true
		}
	}
	for _, m := range p.Messages {
		if m.Entry.QoS == 2 {
			keys[KeyOfStored(m)] = true
		}
	}
	return keys
}

// placeMessages assigns sequence numbers to the messages of the part, except those that the session already has.
func (s *State) placeMessages(p Part, env Env, r *Imported) {
	var protectUntil uint32
	if p.SeveralSources && p.First || p.Copy != 0 { // another source may have fetched the same messages, or the source itself may return
		protectUntil = untilImported
	}
	fromSource := &unconfirmedImport{Source: p.Source, Epoch: p.Epoch}
	fromEarlierOwner := &unconfirmedImport{Source: AnySource}
	r.Enqueue = make([]Placement, 0, len(p.Messages))
	for i, m := range p.Messages {
		if m.Entry.QoS == 2 && !s.acceptMessage(p.Pull, m, protectUntil, env, r) {
			continue
		}
		at := Placement{Index: i, Seq: s.sequence.assignImport(p.Pull, m.Seq, s.stage == Importing), Withheld: true}
		switch {
		case slices.Contains(p.Unconfirmed, m.Seq):
			fromEarlierOwner.Seqs = append(fromEarlierOwner.Seqs, at.Seq)
		case m.Entry.QoS == 2 && (p.SendAsNew || m.Entry.State != msgstore.Released):
			fromSource.Seqs = append(fromSource.Seqs, at.Seq)
		default:
			at.Withheld = false
		}
		r.Enqueue = append(r.Enqueue, at)
	}
	for _, u := range []*unconfirmedImport{fromSource, fromEarlierOwner} {
		if len(u.Seqs) > 0 {
			s.unconfirmed = append(s.unconfirmed, u)
		}
	}
}

// acceptMessage records an imported QoS 2 message. It returns false if the message is or was in this queue.
func (s *State) acceptMessage(p Pull, m msgstore.Stored, protectUntil uint32, env Env, r *Imported) bool {
	k := KeyOfStored(m)
	if p.SeveralSources || s.imported != nil {
		if _, duplicate := s.imported[k]; duplicate {
			return false
		}
		if !s.trackImported(k) {
			r.Untracked++
		}
	}
	if m.Message.ID.IsZero() {
		return true
	}
	if s.keys.locate(k) == here {
		return false
	}
	r.addKey(s.keys.put(k, protectUntil, env))
	return true
}

// maxImported bounds State.imported to about 10 MB for a session that is moving.
const maxImported = 100_000

// trackImported adds k to State.imported. It returns false if there is no room.
func (s *State) trackImported(k Key) bool {
	if s.imported == nil {
		s.imported = map[Key]struct{}{}
	}
	if _, tracked := s.imported[k]; !tracked && len(s.imported) >= maxImported {
		return false
	}
	s.imported[k] = struct{}{}
	return true
}

// mergeKeys adds the keys of the source. After the last part, the client has received every message that
// the source had and that is not in this queue. Before it, the source may still hand such a message over.
func (s *State) mergeKeys(p Part, env Env, r *Imported) {
	protectUntil := env.protectUntil()
	if p.SeveralSources || p.Copy != 0 {
		protectUntil = untilImported
	}
	for _, k := range p.Keys {
		if !p.Last {
			k = markedElsewhere(k)
		}
		if at := s.keys.locate(k); at == unknown || at == elsewhere && k.Mark&markElsewhere == 0 {
			r.addKey(s.keys.put(k, protectUntil, env))
		} else {
			s.keys.protect(k, protectUntil) // the key of an imported message has no protection of its own
		}
	}
}

// RecordLeftBehind is the event that the session has returned to this node, and m is left from its previous stay.
// Call it for each such message, in order. Another node may have imported the first part of these messages
// without confirming it, and may hand it back or to a later owner. untracked is as in Imported.
func (s *State) RecordLeftBehind(m msgstore.Stored, env Env) (w KeyWrite, untracked bool) {
	if m.Entry.QoS < 2 {
		return w, false
	}
	k := KeyOfStored(m)
	untracked = !s.trackImported(k)
	if !m.Message.ID.IsZero() && s.leftBehindKeys < PartSize {
		s.leftBehindKeys++
		w = s.keys.put(k, untilImported, env)
	}
	return w, untracked
}
