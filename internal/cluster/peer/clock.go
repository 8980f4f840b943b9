package peer

import (
	"context"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/steady"
)

// Every handshake carries the steady clocks of both nodes, so they agree before any stored time crosses the connection.

// readClock returns the zero Reading if the port has no clock.
func (p *Port) readClock() steady.Reading {
	if p.cfg.Clock == nil {
		return steady.Reading{}
	}
	return p.cfg.Clock.Read()
}

// compareClock adjusts this node's clock to that in the record of a member, which was written after notBefore.
func (p *Port) compareClock(own Identity, h hello, notBefore time.Time) {
	if p.cfg.Clock != nil && own.Cluster != 0 && h.id.Cluster == own.Cluster {
		p.cfg.Clock.Compare(h.id.Name, h.clock, time.Since(notBefore))
	}
}

// CompareClocks makes a handshake with each member. It returns when all have answered or failed.
func (p *Port) CompareClocks(ctx context.Context) {
	var wg sync.WaitGroup
	for id, l := range *p.links.Load() {
		wg.Go(func() {
			// The link reports a member that is unreachable, and compares the clocks when it returns.
			if c, err := p.dialNode(ctx, KindGRPC, l.dialAddress(), id, false); err == nil {
				c.abort()
			}
		})
	}
	wg.Wait()
}
