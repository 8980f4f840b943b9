package group

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
)

// The credit of a member can be used by several partitions at once, so the member can get more jobs than its window allows. This
// "surplus" waits unsent in the member's queue, which gives each partition its turn. A job in the standby place waits there too. If the
// member is slow and another one is idle, these jobs return to the partition, so that the idle member can do them.

// surplus has the slow members on this node that may have such jobs.
type surplus struct {
	accounts []*account
	// idleTurn is the result of dispatch.Pool.FindIdleTurn at the last look.
	idleTurn uint64
}

// idleTime is how long a member must be idle before it gets the surplus of another. Until then, its next job may be on its way.
const idleTime = 50 * time.Millisecond

func (p *partition) watchSurplus(a *account) {
	s := &p.surplus
	if len(s.accounts) == 0 {
		p.m.cfg.Txns.AfterFunc(idleTime, p.returnSurplus)
	}
	if !slices.Contains(s.accounts, a) {
		s.accounts = append(s.accounts, a)
	}
}

// returnSurplus takes the unsent jobs back if a member has been idle since the last call, and otherwise looks again later.
func (p *partition) returnSurplus() {
	var crowded []*account
	p.m.cfg.Txns.Do(func(tx *txn.Tx) {
		s := &p.surplus
		s.accounts = slices.DeleteFunc(s.accounts, func(a *account) bool {
			c := p.m.cfg.Queues.Capacity(&a.place, a.id, a.key.Name, a.key.Filter)
			return c.Waiting == 0 || c.Limit == 0 || a.Len() <= a.Window(a.limitsOf(c))
		})
		p.updateMembers(tx, p.m.cfg.Cluster.FindRoster(p.key))
		switch turn := p.pool.FindIdleTurn(); {
		case len(s.accounts) == 0 || !p.m.isRunning:
			*s = surplus{}
		case turn != 0 && turn == s.idleTurn:
			crowded, *s = s.accounts, surplus{}
		default:
			s.idleTurn = turn
			p.m.cfg.Txns.AfterFunc(idleTime, p.returnSurplus)
		}
	})
	for _, a := range crowded {
		p.m.cfg.Queues.ReturnUnsentJobs(a.id)
	}
}
