package membership

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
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
func (s *Seeker) locateMembers() {
	var addresses []string
	for _, seed := range s.cfg.Seeds {
		if a := seedAddress(seed); a != s.node.Address {
			addresses = append(addresses, a)
		}
	}
	for pause := firstLocatePause; len(addresses) > 0 && cadence.Sleep(s.node.Context(), pause); {
		if s.reachesAllMembers() {
			pause = firstLocatePause
			continue
		}
		addresses = s.greetSeeds(addresses)
		pause = backoff.Next(pause, firstLocatePause, maxLocatePause)
	}
}

// greetSeeds makes a handshake with each address, and returns those that do not lead to this node itself.
func (s *Seeker) greetSeeds(addresses []string) (others []string) {
	errs := make([]error, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() { _, errs[i] = s.node.Port.Greet(s.node.Context(), address) })
	}
	wg.Wait()
	for i, address := range addresses {
		if !errors.Is(errs[i], peer.ErrSelf) {
			others = append(others, address)
		}
	}
	return others
}

// reachesAllMembers reports whether the links to all other members are up.
func (s *Seeker) reachesAllMembers() bool {
	return !slices.ContainsFunc(s.node.Meta.Members(), func(m *state.Member) bool { return !s.node.IsRunning(m.ID) })
}
