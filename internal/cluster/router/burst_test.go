package router

import (
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// newOffer returns the envelope of message n for some durable sessions.
func newOffer(n uint64, clients ...string) peer.ReceivedEnvelope {
	o := outbox.Offer{Kind: outbox.ToSession}
	for _, client := range clients {
		id := ticket.ID{Run: 1, Time: ticket.Time(n)}
		e := msgstore.Entry{QoS: 1, Ticket: ticket.Ticket{ID: id, Previous: id.Time - 1}, To: msgstore.Address{ClientID: client}}
		o.Entries = append(o.Entries, outbox.Offered{Entry: e})
	}
	m := &message.Message{ID: message.ID{Origin: self, Sequence: n}, Topic: "t", QoS: 1}
	return peer.ReceivedEnvelope{Header: o.AppendHeader(nil), Message: m}
}

func TestEachOfferOfABurstGetsItsOwnAnswer(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.connectDurable("a", p.there)
		p.connectDurable("b", p.there)
		p.connectDurable("elsewhere", p.here)
		truncated := newOffer(5, "a")
		truncated.Header = truncated.Header[:4]
		list := []peer.ReceivedEnvelope{
			newOffer(1, "a", "b"), newOffer(2, "elsewhere"), newOffer(3, "b", "elsewhere"), newOffer(1, "a"), newOffer(4, "a"), truncated,
			{Header: []byte{noteFullQueues}},
			newOffer(6, "b"),
		}
		got := make([]string, len(list))
		for i := range list {
			list[i].Done = func(code peer.Code) { got[i] += code.String() }
		}
		resume := p.there.replica.Delay()
		p.there.ReceiveEnvelopes(peer.Identity{Node: self}, list, wake.Waker{})
		synctest.Wait()
		if d := cmp.Diff([]string{"", "", "no session", "", "", "error", "accepted", ""}, got); d != "" {
			t.Errorf("before the batch is durable: %s", d)
		}
		resume()
		p.there.expect("a", 1, 4)
		p.there.expect("b", 1, 6)
		want := []string{"accepted", "no session", "no session", "accepted", "accepted", "error", "accepted", "accepted"}
		if d := cmp.Diff(want, got); d != "" {
			t.Error(d)
		}
	})
}
