package handover

import (
	"maps"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

func newFullPage() queue.Page {
	id := message.ID{Origin: 1, Incarnation: 2, Sequence: 3}
	return queue.Page{
		Span: ticket.Span{After: 1, Until: 9}, Seen: ticket.Set{{Run: 4, Spans: ticket.Spans{{After: 1, Until: 9}}}},
		IsLast: true, IsSplitBrain: true, Token: 5, ConnectedAt: 6, Inbound: map[uint16]msgstore.Inbound{7: {ID: id, Sum: 8, Routed: true}},
		History: queue.History{Dropped: 10, HasDiverged: true, OfflineSince: time.UnixMilli(11), OfflineReason: "lost"},
		Entries: []queue.Stored{{
			Message: &message.Message{ID: id, Topic: "t", Payload: []byte("p"), QoS: 2},
			Entry: msgstore.Entry{
				QoS: 2, Retain: true, PacketID: 12, State: msgstore.Released, Order: 13, SubscriptionIDs: []uint32{14}, Group: "g", Filter: "#",
				Ticket: ticket.Ticket{ID: ticket.ID{Run: 4, Time: 9}, Previous: 2}, InDoubt: true,
				Job: msgstore.Job{Since: 15, Policy: "random", DispatchID: ticket.ID{Run: 4, Time: 8}, Refusers: []uint64{16}},
			},
		}, {
			Omitted: message.Reference{ID: id, Size: 17000},
			Entry:   msgstore.Entry{QoS: 1, Ticket: ticket.Ticket{ID: ticket.ID{Run: 4, Time: 10}, Previous: 9}},
		}},
	}
}

func TestPageKeepsAllFields(t *testing.T) {
	want := newFullPage()
	b := EncodePage(&want)
	got, err := DecodePage(b)
	if d := cmp.Diff(want, got, cmpopts.IgnoreUnexported(message.Message{})); d != "" || err != nil {
		t.Error(d, err)
	}
	if _, err := DecodePage(b[:len(b)-1]); err == nil {
		t.Error("a truncated page was accepted")
	}
}

func FuzzDecodePage(f *testing.F) {
	f.Add(EncodePage(new(newFullPage())))
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := DecodePage(b)
		if err != nil {
			return
		}
		again, err := DecodePage(EncodePage(&p))
		if err != nil || again.Span != p.Span || len(again.Entries) != len(p.Entries) || !maps.Equal(again.Inbound, p.Inbound) {
			t.Errorf("%+v became %+v, %v", p, again, err)
		}
	})
}
