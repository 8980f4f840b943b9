package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
)

// A member with a new address connects to the others, which learn the address from its handshake. If all members
// have new addresses, none reaches another one, and only cluster.seeds can say where they are.

// The pause between two searches doubles from firstLocatePause to maxLocatePause while a member is unreachable.
const (
	firstLocatePause = 500 * time.Millisecond
	maxLocatePause   = 10 * time.Second
)

// locateMembers connects to the seeds while a member cannot be reached. The handshake gives both sides the
// address of the other one.
func (c *Cluster) locateMembers() {
	var addresses []string
	for _, s := range c.cfg.Seeds {
		if a := seedAddress(s); a != c.cfg.Address {
			addresses = append(addresses, a)
		}
	}
	for pause := firstLocatePause; len(addresses) > 0 && cadence.Sleep(c.ctx, pause); {
		if c.reachesAllMembers() {
			pause = firstLocatePause
			continue
		}
		addresses = c.greetSeeds(addresses)
		pause = backoff.Next(pause, firstLocatePause, maxLocatePause)
	}
}

// hasMoved reports whether a node is a member whose address in the metadata is outdated.
func (c *Cluster) hasMoved(remote peer.Identity) bool {
	own := c.cfg.Port.Identity()
	m, ok := c.cfg.Meta.Member(remote.Node)
	return ok && m.Address != remote.Address && remote.Cluster == own.Cluster && remote.Generation == own.Generation
}

// greetSeeds makes a handshake with each address, and returns those that do not lead to this node itself.
func (c *Cluster) greetSeeds(addresses []string) (others []string) {
	ctx, cancel := context.WithTimeout(c.ctx, seekTimeout)
	defer cancel()
	errs := make([]error, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() { _, errs[i] = c.cfg.Port.Greet(ctx, address) })
	}
	wg.Wait()
	for i, address := range addresses {
		if !errors.Is(errs[i], peer.ErrSelf) {
			others = append(others, address)
		}
	}
	return others
}
