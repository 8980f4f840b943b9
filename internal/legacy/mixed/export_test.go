package mixed

import (
	"context"
	"maps"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// source is a queue whose tickets have the times 1 to size.
type source struct {
	clusterpb.TransferServiceServer

	size      ticket.Time
	token     uint64
	isDeleted bool
}

func (s *source) ReadQueue(_ context.Context, req *clusterpb.ReadQueueRequest) (*clusterpb.ReadQueueResponse, error) {
	after := ticket.Time(req.GetAfter())
	p := queue.Page{Span: ticket.Span{After: after, Until: min(after+ticket.Time(req.GetLimit()), s.size)}, Token: s.token}
	p.IsLast = p.Span.Until == s.size
	for at := after + 1; at <= p.Span.Until; at++ {
		p.Entries = append(p.Entries, queue.Stored{
			Message: &message.Message{Topic: "t", QoS: 2}, Entry: msgstore.Entry{QoS: 2, Ticket: ticket.Ticket{ID: ticket.ID{Run: 1, Time: at}}},
		})
	}
	return &clusterpb.ReadQueueResponse{Page: handover.EncodePage(&p)}, nil
}

func (s *source) DeleteQueue(_ context.Context, req *clusterpb.DeleteQueueRequest) (*clusterpb.DeleteQueueResponse, error) {
	s.isDeleted = req.GetToken() == s.token
	return &clusterpb.DeleteQueueResponse{}, nil
}

// pullParts acts as an old node for at most n parts. It returns the times of the entries, and the number that confirms them.
func pullParts(t *testing.T, x *exports, confirmed uint64, n int) (got []uint64, next uint64) {
	t.Helper()
	for range n {
		part, err := x.answerPull(t.Context(), &clusterpb.PullRequest{Confirmed: confirmed, Limit: 2})
		if err != nil {
			t.Fatal(err)
		}
		if isEmpty(part) {
			break
		}
		if part.GetNext() <= confirmed {
			t.Fatalf("part %d follows part %d, so the old node would skip it", part.GetNext(), confirmed)
		}
		for _, e := range part.GetEntries() {
			got = append(got, e.GetSequence()-firstOwnSeq)
		}
		confirmed = part.GetNext()
	}
	return got, confirmed
}

func TestOldOwnerGetsEveryEntry(t *testing.T) {
	all := []uint64{1, 2, 3, 4, 5}
	for name, c := range map[string]struct {
		disturb func(s *source, x *exports, confirmed *uint64)
		want    []uint64
	}{
		"undisturbed":                           {func(*source, *exports, *uint64) {}, all[2:]},
		"answers are lost":                      {func(_ *source, x *exports, confirmed *uint64) { pullParts(t, x, *confirmed, 2) }, all[2:]},
		"the source restarts":                   {func(_ *source, x *exports, _ *uint64) { x.cursors = nil }, all},
		"the queue changes":                     {func(s *source, _ *exports, _ *uint64) { s.token++ }, all},
		"the old version had issued the number": {func(_ *source, _ *exports, confirmed *uint64) { *confirmed = firstOwnSeq + 2 }, all},
	} {
		s := &source{size: 5, token: 1}
		x := &exports{transfers: s}
		_, confirmed := pullParts(t, x, 0, 1)
		if c.disturb(s, x, &confirmed); s.isDeleted {
			t.Errorf("%s: the queue was deleted before its last part was confirmed", name)
		}
		if got, _ := pullParts(t, x, confirmed, 10); !slices.Equal(got, c.want) || !s.isDeleted || len(x.cursors) > 0 {
			t.Errorf("%s: got %v, want %v; deleted: %v, cursors: %v", name, got, c.want, s.isDeleted, x.cursors)
		}
	}
}

func TestPartOfAnOldNode(t *testing.T) {
	body := (&message.Message{Topic: "t", QoS: 2}).AppendBinary(nil)
	part := &clusterpb.PullResponse{Next: 12, Last: true, Entries: []*clusterpb.Entry{
		{Sequence: 7, Message: body, Qos: 2, State: 2, PacketId: 9}, {Sequence: 11, Message: body, Qos: 2, Group: "g", Filter: "t"},
	}}
	p, err := decodePart(part, 7, 3, msgstore.Job{Since: 1})
	if err != nil || p.IsLast || p.Span != (ticket.Span{After: 7, Until: 12}) {
		t.Fatalf("another request has to confirm the part, but got %+v, %v", p, err)
	}
	released, job := p.Entries[0].Entry, p.Entries[1].Entry
	if released.State != msgstore.Released || released.PacketID != 9 || released.Job.Since != 0 || job.Job.Since == 0 {
		t.Errorf("got %+v and %+v", released, job)
	}
	if !p.Seen.Has(released.Ticket.ID) || !p.Seen.Has(job.Ticket.ID) {
		t.Errorf("the page has seen only %v", p.Seen)
	}
	part.Next = 11
	if _, err := decodePart(part, 7, 3, msgstore.Job{}); err == nil {
		t.Error("an entry beyond the end of the part was accepted, although the merge would skip it")
	}
}

// An identifier that wrongly counted as routed would make the next owner acknowledge a message that nobody has.
func TestInboundKeepsItsProgress(t *testing.T) {
	want := map[uint16]msgstore.Inbound{1: {ID: message.ID{Sequence: 5}, Routed: true}, 2: {ID: message.ID{Sequence: 6}}}
	if got := decodeInbound(encodePart(&queue.Page{Inbound: want})); !maps.Equal(got, want) {
		t.Errorf("got %v", got)
	}
}
