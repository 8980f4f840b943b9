package handover

import (
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// sourceState is the state of a source, which each of its answers has.
type sourceState int

const (
	// sending: the answer has a part of the queue, and further ones may follow.
	sending sourceState = iota
	// receiving: the queue is empty, but a member may have sent messages that have not arrived yet.
	receiving
	// spooled: the queue is empty, but an unreachable member may have spooled messages for it.
	spooled
	// deleted: no further message can arrive, and the source has deleted its queue.
	deleted
	// ended: the client ended the session on the source before it connected to the owner.
	ended
	// copied: the source is unreachable, and its messages were fetched from its replica. No answer has this state.
	copied
)

// isDrained reports whether the source has handed over all messages that have arrived there.
func (s sourceState) isDrained() bool { return s == receiving || s == spooled || s == deleted }

// entryStates are the states of a message, by their number in an answer.
var entryStates = [...]msgstore.State{0: msgstore.Queued, 1: msgstore.Sent, 2: msgstore.Released}

// answer is what a source sends to the owner for each request.
type answer struct {
	state sourceState
	part  queue.Part
	// absent are the names of the unreachable members if the state is spooled.
	absent []string
}

// inboundRouted is a bit in the byte behind an inbound id: every destination has the message, so
// it must not be routed again.
const inboundRouted = 0x01

// encodeAnswer converts the answer to a request for the wire. Inbound ids only go with the first part.
func encodeAnswer(a answer, req *clusterpb.PullRequest) *clusterpb.PullResponse {
	if a.state == ended {
		return &clusterpb.PullResponse{Last: true, Ended: true}
	}
	h := a.part
	resp := &clusterpb.PullResponse{
		Next: h.Next, Last: !h.More, Unsure: h.Unconfirmed, History: encodeHistory(h.History), Unfinished: a.state == receiving, Absent: a.absent,
	}
	for _, e := range h.Entries {
		resp.Entries = append(resp.Entries, &clusterpb.Entry{
			Sequence: e.Seq, Message: e.Message.AppendBinary(nil),
			Qos: uint32(e.Entry.QoS), Retain: e.Entry.Retain, State: uint32(slices.Index(entryStates[:], e.Entry.State)), PacketId: uint32(e.Entry.PacketID),
			SubscriptionIds: e.Entry.SubscriptionIDs, Group: e.Entry.Group, Filter: e.Entry.Filter, Order: e.Entry.Order,
		})
	}
	for _, g := range h.DedupKeys {
		last := len(resp.Given) - 1
		if last < 0 || resp.Given[last].Origin != uint64(g.Origin) || resp.Given[last].Incarnation != g.Incarnation {
			resp.Given = append(resp.Given, &clusterpb.Given{Origin: uint64(g.Origin), Incarnation: g.Incarnation})
			last++
		}
		resp.Given[last].Marks = append(resp.Given[last].Marks, g.Mark)
	}
	if req.GetConfirmed() == 0 && len(h.Inbound) > 0 {
		resp.Inbound = make(map[uint32][]byte, len(h.Inbound))
		for pid, in := range h.Inbound {
			raw := in.ID.AppendBinary(nil)
			if in.Routed {
				raw = append(raw, inboundRouted)
			}
			resp.Inbound[uint32(pid)] = raw
		}
	}
	return resp
}

func encodeHistory(h queue.History) *clusterpb.History {
	out := &clusterpb.History{Dropped: h.Dropped, OfflineReason: h.OfflineReason}
	if !h.OfflineSince.IsZero() {
		out.OfflineSince = h.OfflineSince.UnixMilli()
	}
	return out
}

func decodeHistory(h *clusterpb.History) queue.History {
	out := queue.History{Dropped: h.GetDropped(), OfflineReason: h.GetOfflineReason()}
	if at := h.GetOfflineSince(); at != 0 {
		out.OfflineSince = time.UnixMilli(at)
	}
	return out
}

// decodeAnswer checks and converts an answer from the wire.
func decodeAnswer(resp *clusterpb.PullResponse) (answer, error) {
	part, err := decodePart(resp)
	a := answer{state: deleted, part: part, absent: resp.GetAbsent()}
	switch {
	case resp.GetEnded():
		a.state = ended
	case !isDrained(part):
		a.state = sending
	case resp.GetUnfinished():
		a.state = receiving
	case len(a.absent) > 0:
		a.state = spooled
	}
	return a, err
}

func decodePart(resp *clusterpb.PullResponse) (queue.Part, error) {
	h := queue.Part{Next: resp.GetNext(), More: !resp.GetLast(), Unconfirmed: resp.GetUnsure(), History: decodeHistory(resp.GetHistory())}
	for _, e := range resp.GetEntries() {
		m, err := message.Decode(e.GetMessage())
		if err != nil {
			return h, fmt.Errorf("entry %d: %w", e.GetSequence(), err)
		}
		if e.GetQos() > 2 || e.GetState() >= uint32(len(entryStates)) || e.GetPacketId() > 0xFFFF {
			return h, fmt.Errorf("entry %d: malformed", e.GetSequence())
		}
		h.Entries = append(h.Entries, queue.Stored{Seq: e.GetSequence(), Message: m, Entry: msgstore.Entry{
			QoS: byte(e.GetQos()), Retain: e.GetRetain(), State: entryStates[e.GetState()], PacketID: uint16(e.GetPacketId()),
			SubscriptionIDs: e.GetSubscriptionIds(), Group: e.GetGroup(), Filter: e.GetFilter(), Order: e.GetOrder(),
		}})
	}
	for _, g := range resp.GetGiven() {
		for _, m := range g.GetMarks() {
			h.DedupKeys = append(h.DedupKeys, msgstore.DedupKey{Origin: message.NodeID(g.GetOrigin()), Incarnation: g.GetIncarnation(), Mark: m})
		}
	}
	for pid, raw := range resp.GetInbound() {
		id, rest, err := message.DecodeID(raw)
		if err != nil || pid == 0 || pid > 0xFFFF {
			return h, fmt.Errorf("inbound packet id %d: malformed", pid)
		}
		if h.Inbound == nil {
			h.Inbound = map[uint16]msgstore.Inbound{}
		}
		h.Inbound[uint16(pid)] = msgstore.Inbound{ID: id, Routed: len(rest) > 0 && rest[0]&inboundRouted != 0}
	}
	return h, nil
}
