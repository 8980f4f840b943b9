package broker

import (
	"context"
	"errors"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
)

// This file has the evidence from which a repeated "node stop" concludes that the node has already stopped.

// markStopped records for mqadmin whether this broker was told to stop.
func (b *Broker) markStopped(isStopped bool) {
	if b.sys.MarkStopped == nil {
		return
	}
	if err := b.sys.MarkStopped(b.cfg.String("admin.socket"), isStopped); err != nil {
		b.log.Warn("could not update the file that shows mqadmin whether this broker has stopped", "error", err)
	}
}

// portProbeTimeout is how long IsPortClosed waits for the answer of a host.
const portProbeTimeout = 2 * time.Second

// peerProcesses implements admin.PeerProcesses.
type peerProcesses struct {
	sys  *System
	port *peer.Port
	meta *meta.Store
}

func (p peerProcesses) findMember(name string) state.Member {
	for _, m := range p.meta.Members() {
		if m.Name == name {
			return *m
		}
	}
	return state.Member{}
}

// Incarnation implements admin.PeerProcesses.
func (p peerProcesses) Incarnation(name string) uint32 { return p.findMember(name).Incarnation }

// IsPortClosed implements admin.PeerProcesses.
func (p peerProcesses) IsPortClosed(ctx context.Context, name string) bool {
	address, ok := p.port.Address(p.findMember(name).ID)
	if !ok {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, portProbeTimeout)
	defer cancel()
	conn, err := p.sys.Dial(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, platform.ErrRefused)
}
