package mixed

import (
	"fmt"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file converts between the pages of a queue and the parts that old nodes exchange.

const (
	// inboundRouted follows the id of an inbound message that all its destinations have.
	inboundRouted = 0x01
	// firstOwnSeq is the lowest sequence number of the messages that an old node has not imported.
	firstOwnSeq = 1 << 32
	maxPacketID = 1<<16 - 1
)

// decodePart returns the page that follows a time. The time of a ticket is the old sequence number plus one. So the entries precede
// all new ones, and the end of a page is the number that confirms its part.
func decodePart(resp *clusterpb.PullResponse, after ticket.Time, run ticket.Run, job msgstore.Job) (queue.Page, error) {
	h := resp.GetHistory()
	p := queue.Page{
		Span: ticket.Span{After: after, Until: max(after, ticket.Time(resp.GetNext()))}, IsLast: isEmpty(resp), Token: uint64(run),
		History: queue.History{Dropped: h.GetDropped(), HasLost: h.GetDropped() > 0, OfflineReason: h.GetOfflineReason()},
	}
	if at := h.GetOfflineSince(); at != 0 {
		p.History.OfflineSince = time.UnixMilli(at)
	}
	for _, e := range resp.GetEntries() {
		m, err := message.Decode(e.GetMessage())
		seq := ticket.Time(e.GetSequence())
		if err != nil || e.GetQos() > 2 || e.GetState() > uint32(msgstore.Released) || e.GetPacketId() > maxPacketID || seq < after || seq >= p.Span.Until {
			return p, fmt.Errorf("entry %d of a queue from a node with an older version is malformed", seq)
		}
		s := queue.Stored{Message: m, Entry: msgstore.Entry{
			QoS: byte(e.GetQos()), Retain: e.GetRetain(), State: msgstore.State(e.GetState()), PacketID: uint16(e.GetPacketId()), Order: e.GetOrder(),
			SubscriptionIDs: e.GetSubscriptionIds(), Group: e.GetGroup(), Filter: e.GetFilter(),
			Ticket: ticket.Ticket{ID: ticket.ID{Run: run, Time: seq + 1}, Previous: seq},
		}}
		if s.Entry.Group != "" {
			s.Entry.Job = job
		}
		p.Entries = append(p.Entries, s)
	}
	if len(p.Entries) > 0 {
		p.Seen.AddSpan(run, p.Span)
	}
	return p, nil
}

func isEmpty(resp *clusterpb.PullResponse) bool { return len(resp.GetEntries()) == 0 && resp.GetLast() }

func decodeInbound(resp *clusterpb.PullResponse) map[uint16]msgstore.Inbound {
	open := map[uint16]msgstore.Inbound{}
	for pid, raw := range resp.GetInbound() {
		if id, rest, err := message.DecodeID(raw); err == nil && pid > 0 && pid <= maxPacketID {
			open[uint16(pid)] = msgstore.Inbound{ID: id, Routed: len(rest) > 0 && rest[0]&inboundRouted != 0}
		}
	}
	return open
}

func encodePart(p *queue.Page) *clusterpb.PullResponse {
	resp := &clusterpb.PullResponse{
		Last: p.IsLast, Inbound: map[uint32][]byte{}, History: &clusterpb.History{Dropped: p.History.Dropped, OfflineReason: p.History.OfflineReason},
	}
	if !p.History.OfflineSince.IsZero() {
		resp.History.OfflineSince = p.History.OfflineSince.UnixMilli()
	}
	for pid, in := range p.Inbound {
		resp.Inbound[uint32(pid)] = append(in.ID.AppendBinary(nil), byte(fields.Flag(in.Routed))*inboundRouted)
	}
	for i := range p.Entries {
		e := &p.Entries[i].Entry
		resp.Entries = append(resp.Entries, &clusterpb.Entry{
			Sequence: firstOwnSeq + uint64(e.Ticket.Time), Message: p.Entries[i].Message.AppendBinary(nil),
			Qos: uint32(e.QoS), Retain: e.Retain, State: uint32(e.State), PacketId: uint32(e.PacketID), Order: e.Order,
			SubscriptionIds: e.SubscriptionIDs, Group: e.Group, Filter: e.Filter,
		})
	}
	return resp
}
