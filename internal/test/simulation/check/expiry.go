package check

import (
	"fmt"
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
