package upgrade

import (
	"cmp"
	"encoding/binary"
	"math"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// The types of spooled frames.
const (
	typePublish   = 1 // for the sessions that the node owned at a metadata index
	typeDirect    = 2 // for one session, or a member of a shared group
	typeRepeat    = 5 // as typePublish
	typeAddressed = 6 // for a list of sessions
)

// incarnationShift is the number of bits in the sequence of a frame that follow the incarnation of its sender.
const incarnationShift = 40

// frame is a record of a spool. A frame whose message has no topic is a mark, which delivers nothing.
type frame struct {
	node         message.NodeID
	seq, applied uint64
	kind         uint64
	message      *message.Message
	recipients   []msgstore.Address
	direct       msgstore.Entry // for typeDirect
}

func decodeFrame(key, value []byte) (f frame, err error) {
	k := fields.Reader{Rest: key[len(prefixSpool):]}
	f.node, err = message.ParseNodeID(strings.TrimPrefix(k.Text(), "spool/"))
	if err != nil || len(k.Rest) != 8 {
		return f, fields.ErrMalformed
	}
	r := fields.Reader{Rest: value}
	f.seq = binary.BigEndian.Uint64(k.Rest)
	f.kind, f.applied = r.Number(), r.Number()
	switch f.kind {
	case typePublish, typeRepeat:
	case typeAddressed:
		r.Number() // the options
		for range r.Count() {
			f.recipients = append(f.recipients, msgstore.Address{ClientID: r.Text(), Selector: msgstore.SelectByStamp(r.Number())})
		}
	case typeDirect:
		r.Text() // the mountpoint, which the message has too
		f.recipients = []msgstore.Address{{ClientID: r.Text(), Selector: msgstore.SelectByStamp(math.MaxUint64)}}
		f.direct = msgstore.Entry{QoS: min(byte(r.Number()&3), 2), Group: r.Text(), Filter: r.Text()}
		for range r.Count() {
			f.direct.SubscriptionIDs = append(f.direct.SubscriptionIDs, uint32(r.Number()))
		}
	default:
		r.Fail()
	}
	f.message, err = message.Decode(r.Rest)
	return f, cmp.Or(r.Err, err)
}
