package transfer

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// AnySource is the source of messages that were already withheld at the node that handed them over. Any former
// owner may have these messages, or may know that the client received them.
const AnySource message.NodeID = 0

// unconfirmedImport lists the QoS 2 messages of a part whose source has not yet confirmed that it deleted
// them. If the session moves on and this node fails, the next owner gets the same part from that source. The
// messages are therefore withheld from the client until the confirmation arrives.
//
// The fields are stored as JSON.
type unconfirmedImport struct {
	Source message.NodeID // the node that handed over the part, or AnySource
	Epoch  message.Epoch
	Seqs   []uint64 // sequence numbers in this queue, in ascending order
}

func (u *unconfirmedImport) isFrom(p Pull) bool { return u.Source == p.Source && u.Epoch == p.Epoch }

// Withhold is the event that the session was fetched from the replica of this node's store, and the replica lacked these
// messages. Their senders may have had no answer, and have then given them to a later owner too. Withhold returns the
// messages that this call has added to the withheld ones.
func (s *State) Withhold(messages []msgstore.Stored) (withheld []msgstore.Stored) {
	u := &unconfirmedImport{Source: AnySource}
	for _, m := range messages {
		if m.Entry.QoS == 2 && m.Entry.State != msgstore.Released && !m.Message.ID.IsZero() && !s.IsWithheld(m.Seq) {
			withheld, u.Seqs = append(withheld, m), append(u.Seqs, m.Seq)
		}
	}
	if len(withheld) > 0 {
		s.unconfirmed = append(s.unconfirmed, u)
	}
	return withheld
}

// IsWithheld reports whether the message with sequence number seq must not be sent yet.
func (s *State) IsWithheld(seq uint64) bool {
	for _, u := range s.unconfirmed {
		if slices.Contains(u.Seqs, seq) {
			return true
		}
	}
	return false
}

// CountWithheld returns the number of withheld messages.
func (s *State) CountWithheld() (n int) {
	for _, u := range s.unconfirmed {
		n += len(u.Seqs)
	}
	return n
}

// HasUnconfirmed reports whether a source still has to confirm a part. The store then has a record of it.
func (s *State) HasUnconfirmed() bool { return len(s.unconfirmed) > 0 }

// RemoveWithheld is the event that a message has left the store. It reports whether the message was withheld.
func (s *State) RemoveWithheld(seq uint64) bool {
	for _, u := range s.unconfirmed {
		if i := slices.Index(u.Seqs, seq); i >= 0 {
			u.Seqs = slices.Delete(u.Seqs, i, i+1)
			return true
		}
	}
	return false
}

// Confirm is the event that some sources have deleted the messages that they handed over, or have stopped being
// sources. isConfirmed selects them; for AnySource it has to answer for all sources together. Confirm returns the messages that
// may be sent now, and whether the result of EncodeUnconfirmed has to be stored.
func (s *State) Confirm(isConfirmed func(message.NodeID, message.Epoch) bool) (released []uint64, save bool) {
	for _, u := range s.unconfirmed {
		if isConfirmed(u.Source, u.Epoch) {
			released, u.Seqs, save = append(released, u.Seqs...), nil, true
		}
	}
	if save {
		s.unconfirmed = slices.DeleteFunc(s.unconfirmed, func(u *unconfirmedImport) bool { return u.Seqs == nil })
	}
	return released, save
}

// EndSources is the event that the session has no sources left. It frees the memory that was needed to find
// duplicates between sources. Keys stay protected for env.ProtectFor, because publishers' nodes may still repeat them.
func (s *State) EndSources(env Env) {
	s.imported = nil
	s.keys.limitProtection(env.protectUntil())
}

// unconfirmedRecord is the stored form of State.unconfirmed.
type unconfirmedRecord struct {
	Format int
	Doubts []*unconfirmedImport
}

const unconfirmedFormat = 1

// UnconfirmedKey returns the key under which the result of EncodeUnconfirmed is stored.
func UnconfirmedKey(id message.SessionID) string { return "doubt/" + id.Key() }

// EncodeUnconfirmed returns the record of the withheld messages, or nil if the record has to be deleted.
func (s *State) EncodeUnconfirmed() []byte {
	if len(s.unconfirmed) == 0 {
		return nil
	}
	value, err := json.Marshal(unconfirmedRecord{unconfirmedFormat, s.unconfirmed})
	if err != nil { // the record contains only numbers
		panic(err)
	}
	return value
}

// RestoreUnconfirmed restores the withheld messages from a result of EncodeUnconfirmed, and returns their
// sequence numbers as ascending lists. The caller reads these messages and then calls KeepWithheld.
func (s *State) RestoreUnconfirmed(value []byte) (lists [][]uint64, err error) {
	if len(value) == 0 {
		return nil, nil
	}
	var record unconfirmedRecord
	if err := json.Unmarshal(value, &record); err != nil {
		return nil, err
	}
	if record.Format != unconfirmedFormat {
		return nil, fmt.Errorf("unknown record format %d", record.Format)
	}
	if slices.Contains(record.Doubts, nil) {
		return nil, errors.New("the record of unconfirmed queue transfers contains an empty entry")
	}
	s.unconfirmed = record.Doubts
	for _, u := range s.unconfirmed {
		lists = append(lists, u.Seqs)
	}
	return lists, nil
}

// KeepWithheld forgets the withheld messages that are no longer stored, because other messages may get their
// sequence numbers.
func (s *State) KeepWithheld(stored map[uint64]bool) {
	for _, u := range s.unconfirmed {
		if u.Seqs = slices.DeleteFunc(u.Seqs, func(seq uint64) bool { return !stored[seq] }); len(u.Seqs) == 0 {
			u.Seqs = nil
		}
	}
}
