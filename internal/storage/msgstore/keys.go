package msgstore

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/young"
)

// The first byte of a key names its kind. Integers are big endian, so the
// order of keys is the order of sequences.
//
//	a name                    store-wide: "format", "queue" (last queue number), "lineage", "journal" (see journalMark)
//	h mountpoint NUL client   queue header, see header
//	i queue packet-id         received QoS 2 PUBLISH, see Inbound
//	j number                  redo record of the former write path, see package writebuf
//	k key                     caller's metadata
//	m message-id              message shared by queues
//	m message-id number       part of its payload, see bodies.go
//	q queue seq               entry of a queue, see record
//	r message-id queue seq    reference to a shared message
//	s mountpoint NUL client   session record
//	t queue filter            subscription of the session, for when the metadata is lost
//	u queue key               note, see Batch.PutNote
//	w mountpoint NUL client   will
//	x queue                   queue of a deleted session, not yet emptied
//
// The kinds d, l and n belong to the formats 1 and 2; see package upgrade. Records of kind n are deleted with their queue.
//
// Keys that end in a session are never the prefix of a range; ranges are made
// of fixed-width parts, so none runs into another.
const (
	keyStore   = 'a'
	keyHeader  = 'h'
	keyInbound = 'i'
	keyRedo    = 'j'
	keyMeta    = 'k'
	keyMessage = 'm'
	keyDedup   = 'n'
	keyQueue   = 'q'
	keyRef     = 'r'
	keySession = 's'
	keyFilter  = 't'
	keyNote    = 'u'
	keyWill    = 'w'
	keyPurge   = 'x'
)

// Store-wide keys.
const (
	storeFormat   = "format"
	storeQueue    = "queue"
	storeLineage  = "lineage"
	storeProgress = "progress"
)

func appendName(b []byte, kind byte, name string) []byte {
	return append(append(b, kind), name...)
}

func appendSessionKey(b []byte, kind byte, sid message.SessionID) []byte {
	b = append(append(b, kind), sid.Mountpoint...)
	return append(append(b, 0), sid.ClientID...)
}

// parseSessionKey reads a key of kind h, s or w.
func parseSessionKey(key []byte) (message.SessionID, error) {
	sid, err := message.ParseKey(string(key[1:]))
	if err != nil {
		return sid, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return sid, nil
}

// appendQueueRange returns the common start of a queue's keys of that kind (i
// or q).
func appendQueueRange(b []byte, kind byte, queue uint64) []byte {
	return binary.BigEndian.AppendUint64(append(b, kind), queue)
}

func appendQueueKey(b []byte, queue, seq uint64) []byte {
	return binary.BigEndian.AppendUint64(appendQueueRange(b, keyQueue, queue), seq)
}

// appendRecordKey appends the key of an inbound record or of a note.
func appendRecordKey(b []byte, queue uint64, k young.RecordKey) []byte {
	if b = appendQueueRange(b, byte(k.Kind), queue); k.Kind == keyInbound {
		return binary.BigEndian.AppendUint16(b, uint16(k.Number))
	}
	return binary.BigEndian.AppendUint64(b, k.Number)
}

func appendMessageKey(b []byte, id message.ID) []byte {
	return id.AppendBinary(append(b, keyMessage))
}

// messageKeyBytes is the length of the key of a body, with which the keys of its parts begin.
const messageKeyBytes = 1 + message.IDSize

func appendPartKey(b []byte, id message.ID, number int) []byte {
	return binary.BigEndian.AppendUint32(appendMessageKey(b, id), uint32(number))
}

func appendRefKey(b []byte, id message.ID, queue, seq uint64) []byte {
	b = id.AppendBinary(append(b, keyRef))
	b = binary.BigEndian.AppendUint64(b, queue)
	return binary.BigEndian.AppendUint64(b, seq)
}

// keySeq returns the last eight bytes of a key as a sequence.
func keySeq(key []byte) uint64 {
	if len(key) < 8 {
		return 0
	}
	return binary.BigEndian.Uint64(key[len(key)-8:])
}

// after returns the smallest key above all that start with prefix.
func after(prefix []byte) []byte {
	end := append([]byte(nil), prefix...)
	for i := len(end) - 1; i >= 0; i-- {
		end[i]++
		if end[i] != 0 {
			return end[:i+1]
		}
	}
	return nil
}

// IsInternal reports whether a queue belongs to the broker and not to a session. No client id has a NUL [MQTT-1.5.4-2].
func IsInternal(name message.SessionID) bool { return strings.HasPrefix(name.ClientID, "\x00") }
