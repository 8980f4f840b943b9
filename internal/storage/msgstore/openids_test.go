package msgstore

import (
	"math/rand/v2"
	"testing"
)

// A record that was wrongly taken for a new one would come back from Pebble after its deletion.
func TestDeletedInboundRecordsStayDeleted(t *testing.T) {
	s, rng, want := openMem(t), rand.New(rand.NewPCG(1, 0)), map[uint16]bool{}
	for round := range 40 {
		commit(t, s, func(b *Batch) {
			for range 100 {
				id := uint16(rng.IntN(200))
				if want[id] = rng.IntN(2) == 0; want[id] {
					b.PutInbound(sid("a"), id, Inbound{Routed: true})
				} else {
					b.DeleteInbound(sid("a"), id)
				}
			}
			if round%2 == 0 {
				b.PutMeta("causes a flush", make([]byte, 1<<20))
			}
		})
		got, err := s.Inbound(sid("a"))
		for id, exists := range want {
			if _, has := got[id]; has != exists || err != nil {
				t.Fatalf("round %d: the store has identifier %d: %v, %v", round, id, has, err)
			}
		}
	}
}
