package queue

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Will is the message that the broker publishes if a client's connection ends without
// DISCONNECT. From CONNECT on it is in the metadata or on this node's disk, for clean sessions too.
type Will struct {
	// Message gets its ID and Expires when it is published.
	Message *message.Message
	// Delay is the time between the end of the connection and the publication. The end of
	// the session cuts it short (MQTT 5.0 §3.1.3.2.2).
	Delay time.Duration
	// Expiry is the message expiry interval in seconds, valid if HasExpiry is set.
	Expiry    uint32
	HasExpiry bool
	// AllowNetsplit and SharePolicy are the settings of the session at CONNECT.
	AllowNetsplit bool
	SharePolicy   string
	// Due is the time of publication in Unix milliseconds; 0 while the client is connected.
	Due int64
	// Author is nil for the will of a bridge, and for one that was stored without it.
	Author *WillAuthor

	// The fields below are not encoded.

	// Epoch is the registration of the connection; zero for a will from the disk.
	Epoch message.Epoch
	// Token identifies the copy of the will in the metadata. Only a will without one is stored on this node's disk.
	Token uint64
}

const formatWill = 1

const (
	willHasExpiry = 0x01
	willNetsplit  = 0x02
)

// AppendBinary appends the stored form of the will to b.
func (w *Will) AppendBinary(b []byte) []byte {
	var flags byte
	if w.HasExpiry {
		flags |= willHasExpiry
	}
	if w.AllowNetsplit {
		flags |= willNetsplit
	}
	b = append(w.Author.appendBinary(b), formatWill, flags)
	b = append(b, make([]byte, 10)...) // former versions have an epoch here
	b = binary.AppendUvarint(b, uint64(w.Delay/time.Millisecond))
	b = binary.AppendUvarint(b, uint64(w.Due))
	b = binary.AppendUvarint(b, uint64(w.Expiry))
	b = binary.AppendUvarint(b, uint64(len(w.SharePolicy)))
	b = append(b, w.SharePolicy...)
	return w.Message.AppendBinary(b)
}

var errWill = errors.New("record is truncated")

// DecodeWill decodes a stored will, which must fill b.
func DecodeWill(b []byte) (Will, error) {
	author, b := cutWillAuthor(b)
	if len(b) < 10 {
		return Will{}, fmt.Errorf("decoding will: %w", errWill)
	}
	if b[0] != formatWill {
		return Will{}, fmt.Errorf("decoding will: %w", message.ErrFormat)
	}
	w := Will{Author: author, HasExpiry: b[1]&willHasExpiry != 0, AllowNetsplit: b[1]&willNetsplit != 0}
	b = b[10:]
	var v [6]uint64
	for i := range v {
		x, n := binary.Uvarint(b)
		if n <= 0 {
			return Will{}, fmt.Errorf("decoding will: %w", errWill)
		}
		v[i], b = x, b[n:]
	}
	w.Delay, w.Due, w.Expiry = time.Duration(v[2])*time.Millisecond, int64(v[3]), uint32(v[4])
	if v[5] > uint64(len(b)) {
		return Will{}, fmt.Errorf("decoding will: %w", errWill)
	}
	w.SharePolicy = string(b[:v[5]])
	m, err := message.Decode(b[v[5]:])
	if err != nil {
		return Will{}, fmt.Errorf("decoding will: %w", err)
	}
	w.Message = m
	return w, nil
}
