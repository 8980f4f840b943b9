package handover

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// EncodePage encodes a page for another node.
func EncodePage(p *queue.Page) []byte {
	var offlineSince uint64
	if !p.History.OfflineSince.IsZero() {
		offlineSince = uint64(p.History.OfflineSince.UnixMilli())
	}
	b := fields.AppendNumbers(nil, uint64(p.Span.After), uint64(p.Span.Until), fields.Flag(p.IsLast), fields.Flag(p.IsSplitBrain), p.Token, p.ConnectedAt)
	b = fields.AppendStrings(p.Seen.AppendBinary(b), p.History.OfflineReason)
	b = fields.AppendNumbers(b, p.History.Dropped, fields.Flag(p.History.HasDiverged), offlineSince, uint64(len(p.Inbound)))
	for pid, in := range p.Inbound {
		b = appendID(fields.AppendNumbers(b, uint64(pid), fields.Flag(in.Routed), uint64(in.Sum)), in.ID)
	}
	var body []byte
	for i := range p.Entries {
		s := &p.Entries[i]
		b = msgstore.AppendEntry(b, &s.Entry)
		if s.Message == nil { // a size of 0 announces a reference
			b = appendID(fields.AppendNumbers(b, 0, uint64(s.Omitted.Size)), s.Omitted.ID)
			continue
		}
		body = s.Message.AppendBinary(body[:0])
		b = append(fields.AppendNumbers(b, uint64(len(body))), body...)
	}
	return b
}

// DecodePage reverses EncodePage.
func DecodePage(b []byte) (p queue.Page, err error) {
	r := &fields.Reader{Rest: b}
	p = queue.Page{
		Span: ticket.Span{After: ticket.Time(r.Number()), Until: ticket.Time(r.Number())}, IsLast: r.Number() != 0, IsSplitBrain: r.Number() != 0,
		Token: r.Number(), ConnectedAt: r.Number(), Seen: ticket.ReadSet(r),
		History: queue.History{OfflineReason: r.Text(), Dropped: r.Number(), HasDiverged: r.Number() != 0},
		Inbound: map[uint16]msgstore.Inbound{},
	}
	if at := r.Number(); at != 0 {
		p.History.OfflineSince = time.UnixMilli(int64(at))
	}
	for range r.Count() {
		pid := uint16(r.Number())
		p.Inbound[pid] = msgstore.Inbound{Routed: r.Number() != 0, Sum: uint32(r.Number()), ID: readID(r)}
	}
	for len(r.Rest) > 0 && err == nil {
		s := queue.Stored{Entry: msgstore.ReadEntry(r)}
		if n := r.Count(); n == 0 {
			s.Omitted = readReference(r)
		} else {
			s.Message, err = message.Decode(r.Rest[:n])
			r.Rest = r.Rest[n:]
		}
		p.Entries = append(p.Entries, s)
	}
	if err = cmp.Or(r.Err, err); err != nil {
		return p, fmt.Errorf("decoding a page of a queue: %w", err)
	}
	return p, nil
}

func appendID(b []byte, id message.ID) []byte {
	return fields.AppendNumbers(b, uint64(id.Origin), uint64(id.Incarnation), id.Sequence)
}

func readID(r *fields.Reader) message.ID {
	return message.ID{Origin: message.NodeID(r.Number()), Incarnation: uint32(r.Number()), Sequence: r.Number()}
}

func readReference(r *fields.Reader) message.Reference {
	size, id := r.Number(), readID(r)
	if size > math.MaxInt32 || id.IsZero() {
		r.Fail()
	}
	return message.Reference{ID: id, Size: int(size)}
}
