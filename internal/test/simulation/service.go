package simulation

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// This file records how the nodes treat their clients: when they claim to be ready, and whom they deny something.

// recordDenial records a packet of the broker if it says that the client lacks a permission. The caller has locked cl.mu.
func (cl *Client) recordDenial(p packet.Packet) {
	denying := []packet.Reason{packet.BadUserNameOrPassword, packet.NotAuthorized, packet.Banned, packet.ClientIdentifierNotValid}
	var kind packet.Type
	var reasons []packet.Reason
	switch p := p.(type) {
	case *packet.Connack:
		// Other packets also use this code for a full disk.
		kind, reasons, denying = packet.TypeConnack, []packet.Reason{p.Reason}, append(denying, packet.QuotaExceeded)
	case *packet.Ack:
		kind, reasons = p.Kind, []packet.Reason{p.Reason}
	case *packet.Suback:
		kind, reasons = packet.TypeSuback, p.Reasons
	case *packet.Disconnect:
		kind, reasons = packet.TypeDisconnect, []packet.Reason{p.Reason}
	}
	for _, r := range reasons {
		if slices.Contains(denying, r) {
			at := record.Moment{At: cl.c.History.Now(), Node: cl.node.Name}
			cl.denials = append(cl.denials, record.Denial{Moment: at, Packet: fmt.Sprintf("%v 0x%02X", kind, byte(r))})
		}
	}
}

// ReadinessLog samples what /health would answer on each node.
type ReadinessLog struct {
	mu    sync.Mutex
	times []record.ReadyTime
}

// Watch takes samples until ctx ends.
func (l *ReadinessLog) Watch(ctx context.Context, c *Cluster) {
	// latest has the index of the time of each process that was ready at its last sample. A node can restart between two samples.
	latest := map[*process]int{}
	for cadence.Pause(ctx, sampleInterval) {
		for _, n := range c.Nodes {
			p := n.running.Load()
			if !p.isReady() {
				delete(latest, p)
				continue
			}
			now := c.History.Now()
			l.mu.Lock()
			if _, wasReady := latest[p]; !wasReady {
				latest[p] = len(l.times)
				l.times = append(l.times, record.ReadyTime{Interval: record.Interval{From: now}, Node: n.Name})
			}
			l.times[latest[p]].To = now
			l.mu.Unlock()
		}
	}
}

// List returns the times so far.
func (l *ReadinessLog) List() []record.ReadyTime {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.times)
}

// isReady is false for nil.
func (p *process) isReady() bool {
	isServing := p != nil && !p.over() && p.ctx.Err() == nil
	return isServing && len(p.b.Parts().ReadinessChecks().FindReasons()) == 0
}
