package queue

import (
	"cmp"
	"fmt"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fields"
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
	// Stamp is that of the registration, or 0 if it is not known.
	Stamp uint64
	// Token identifies the copy of the will in the metadata. Only a will without one is stored on this node's disk.
	Token uint64
}

const formatWill = 1

// willClusterBytes and two numbers are the epoch that former versions have stored.
const willClusterBytes = 8

const (
	willHasExpiry = 0x01
	willNetsplit  = 0x02
)

// AppendBinary appends the stored form of the will to b.
func (w *Will) AppendBinary(b []byte) []byte {
	b = fields.AppendNumbers(w.Author.appendBinary(b), formatWill, fields.Flag(w.HasExpiry)*willHasExpiry|fields.Flag(w.AllowNetsplit)*willNetsplit)
	b = append(b, make([]byte, willClusterBytes)...)
	b = fields.AppendNumbers(b, 0, 0, uint64(w.Delay/time.Millisecond), uint64(w.Due), uint64(w.Expiry))
	return w.Message.AppendBinary(fields.AppendStrings(b, w.SharePolicy))
}

// DecodeWill decodes a stored will, which must fill b.
func DecodeWill(b []byte) (w Will, err error) {
	r := &fields.Reader{Rest: b}
	format := r.Number()
	if format == formatWillAuthor {
		w.Author, format = readWillAuthor(r), r.Number()
	}
	if format != formatWill {
		return Will{}, fmt.Errorf("decoding will: %w", cmp.Or(r.Err, message.ErrFormat))
	}
	flags := r.Number()
	w.HasExpiry, w.AllowNetsplit = flags&willHasExpiry != 0, flags&willNetsplit != 0
	r.Rest = r.Rest[min(willClusterBytes, len(r.Rest)):]
	_, _ = r.Number(), r.Number()
	w.Delay = time.Duration(r.Number()) * time.Millisecond
	w.Due = int64(r.Number())
	w.Expiry = uint32(r.Number())
	w.SharePolicy = r.Text()
	w.Message, err = message.Decode(r.Rest)
	if err = cmp.Or(r.Err, err); err != nil {
		return Will{}, fmt.Errorf("decoding will: %w", err)
	}
	return w, nil
}
