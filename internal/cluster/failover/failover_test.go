package failover_test

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/liveness"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
	"github.com/mqadmin/mqadmin/internal/test/nodetest"
)

// Package simulation has the tests with replicas and cuts.

func TestMajorityWritesOffAMemberThatHasEnded(t *testing.T) {
	t.Parallel()
	a, b, c := nodetest.StartThree(t)
	for _, n := range []*nodetest.Node{a, b} {
		poll.Until(t, "the member takes jobs", func() bool {
			return n.Failover.CanDispatchTo(c.ID) && n.Failover.AwaitsOutcome(outbox.ToGroups, c.ID, &message.Message{QoS: 2}) && !n.Failover.MayMissRegistrations()
		})
	}
	c.Stop()
	for _, n := range []*nodetest.Node{a, b} {
		f := n.Failover
		poll.Until(t, "the member is declared down", func() bool { return n.Port.StateOf(c.ID).IsWrittenOff() })
		poll.Until(t, "its jobs may return", func() bool { return !f.AwaitsOutcome(outbox.ToGroups, c.ID, &message.Message{QoS: 2}) })
		poll.Until(t, "nobody waits for its journal", f.KnowsAllRegistrations)
		if f.CanDispatchTo(c.ID) || !f.MayMissRegistrations() || f.IsSurvivor() {
			t.Errorf("%s still counts on the member, or takes itself for the last node", n.Name)
		}
		if f.KnowsAllMembers() {
			t.Errorf("%s would end the groups whose workers have just lost their node", n.Name)
		}
	}
}

func TestPartnerOfAStoppedNodeContinuesAlone(t *testing.T) {
	t.Parallel()
	a, b := nodetest.StartTwo(t)
	poll.Until(t, "the announcement has arrived", func() bool {
		b.Failover.StepAside(t.Context())
		return a.Port.StateOf(b.ID) == liveness.Stopping && !a.Failover.CanDispatchTo(b.ID)
	})
	if p := b.Failover.Phase(); p != phase.Aside || b.Failover.AcceptsOffers() {
		t.Errorf("the node is %v", p)
	}
	b.Stop()
	poll.Until(t, "the partner is the only node", a.Failover.IsOnlyRunningNode)
	if holder := a.Failover.NameAwaitedHolder(); holder != "" {
		t.Errorf("a node without a second copy waits for %s", holder)
	}
}
