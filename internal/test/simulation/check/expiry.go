package check

import (
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// checkExpiries reports each message that a node has dropped as expired before its lifetime had passed in the time of the
// simulation. Nothing excuses that. A session or a retained message that ends early has a finding of its own.
func (k *checker) checkExpiries(p *record.Publisher) {
	byPayload := map[string]*record.Message{}
	for _, m := range p.Messages {
		byPayload[m.Payload] = m
	}
	for _, d := range k.Drops {
		m := byPayload[d.Payload]
		if m == nil || d.Reason != "expired" {
			continue
		}
		// The broker stores an expiry in whole milliseconds.
		if age := d.At - m.First().At; m.Lifetime == 0 || age < m.Lifetime-time.Millisecond {
			k.judge(nil, record.Finding{
				Kind: record.KindEarly, Text: fmt.Sprintf("%s expired on %s after %v, but its lifetime is %v", m.Payload, d.Node, age, m.Lifetime),
				Payloads: []string{m.Payload}, Clients: []string{d.Client},
			})
		}
	}
}

// checkDelay reports a delayed message that has arrived before its time.
func (k *checker) checkDelay(d delivery) {
	if len(d.copies) > 0 && d.copies[0].At < d.First().At+d.Delay-time.Millisecond {
		k.judge(nil, d.describe(record.KindEarly, "%s arrived after %v, but its delay is %v", d.Payload, d.copies[0].At-d.First().At, d.Delay))
	}
}

// mayHaveExpired reports whether a session had been without a connection for its expiry when the client returned. A node in trouble
// can lose a connection long before the client notices, and a node behind a cut knows only of earlier connections.
func (k *checker) mayHaveExpired(client *record.Client, next record.Connection) bool {
	return client.Expiry > 0 && !slices.ContainsFunc(client.Connections, func(c record.Connection) bool {
		isRecent := c.Accepted < next.From && c.To-k.Delay+client.Expiry > next.Accepted
		isKnown := !k.isImpaired(c.Node, c.From, next.Accepted) && !k.isServingApart(next.Node, c.From, next.Accepted)
		return isRecent && c.ClosedByClient && isKnown
	})
}
