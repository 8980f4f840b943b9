package membership

import (
	"context"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/mqadmin/mqadmin/internal/cluster/peer"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func (m *Membership) SetJoinTimeout(d time.Duration) { m.cfg.JoinTimeout = d }
func (m *Membership) SetRecovering(is bool)          { m.separation.isRecovering.Store(is) }

func (m *Membership) AwaitEmpty(ctx context.Context, timeout time.Duration) error {
	return m.departure.awaitEmpty(ctx, timeout)
}

// QueryStanding asks a node as the periodic check does, and reports whether the next question is due soon.
func (m *Membership) QueryStanding(of peer.Member) (isDueSoon bool) {
	m.separation.nodes.planQuery(of.ID, time.Now().Add(separatedAgain))
	m.separation.queryStanding(of)
	return m.separation.nodes.isDue(of.ID, time.Now().Add(separatedRetry))
}
