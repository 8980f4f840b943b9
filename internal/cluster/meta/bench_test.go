package meta

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// BenchmarkConnect begins and ends registrations of many clients at the same time, each of which waits for
// its answer before it goes on.
func BenchmarkConnect(b *testing.B) {
	for _, c := range []struct {
		size, clients int
		durable       bool
	}{{1, 1, false}, {1, 1, true}, {1, 200, false}, {1, 200, true}, {3, 200, false}, {3, 200, true}} {
		b.Run(fmt.Sprintf("nodes=%d/clients=%d/durable=%v", c.size, c.clients, c.durable), func(b *testing.B) {
			nodes := cluster(b, c.size)
			var next atomic.Int64
			var wg sync.WaitGroup
			b.ResetTimer()
			for i := range c.clients {
				s := nodes[i%c.size].store
				wg.Go(func() {
					for n := next.Add(1); n <= int64(b.N); n = next.Add(1) {
						id := message.SessionID{ClientID: fmt.Sprint("client-", n%20_000)}
						reg, err := s.Register(b.Context(), RegisterRequest{ID: id, CleanStart: !c.durable, Durable: c.durable, Expiry: 60}, Options{})
						if err == nil {
							_, err = s.EndRegistration(b.Context(), EndRegistrationRequest{ID: id, Epoch: reg.Epoch, Durable: c.durable, Expiry: 60, At: time.Now()})
						}
						if err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			wg.Wait()
		})
	}
}
