package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file has the one check that precedes every removal of a member, and its dry run.

// deliveryWait is how long the check waits for a member to deliver the copy of a removed node before it refuses. A script
// can thus remove one node after another.
const deliveryWait = 5 * time.Second

// CheckRemoval fails if the removal of a member would cost the majority, or the last copy of another node's messages.
// acceptsLoss permits the latter.
func (l *Leaver) CheckRemoval(ctx context.Context, node string, acceptsLoss bool) error {
	target, err := findMember(l.node.Meta.Members(), node)
	if err != nil {
		return err
	}
	return checkRemoval(ctx, l.node, target.ID, acceptsLoss)
}

func checkRemoval(ctx context.Context, n *local.Node, node message.NodeID, acceptsLoss bool) error {
	if err := checkRemainingDataNodes(n, node); err != nil {
		return err
	}
	if err := checkRemainingVoters(n, node); err != nil || acceptsLoss {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, deliveryWait)
	defer cancel()
	for {
		err := checkStoredCopies(n, node)
		if apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING || !cadence.Sleep(ctx, electionPoll) {
			return err
		}
	}
}

// checkRemainingVoters fails unless a majority of the other voters is running.
func checkRemainingVoters(n *local.Node, node message.NodeID) error {
	voters, running := 0, 0
	for _, id := range n.Meta.Status().Voters {
		if id == node {
			continue
		}
		voters++
		if n.IsRunning(id) {
			running++
		}
	}
	if running > voters/2 {
		return nil
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_NO_QUORUM, fmt.Sprintf("if %s were removed, only %d of %d voters would be running, "+
		"which is not a majority; first start or remove the nodes that are down", n.NameOf(node), running, voters))
}

// checkStoredCopies fails if a member stores the replica of a node that is not running, and so cannot make another one.
func checkStoredCopies(n *local.Node, holder message.NodeID) error {
	replicas := n.Meta.Replicas()
	i := slices.IndexFunc(replicas, func(r state.Replica) bool {
		return (r.Holder == holder || r.FormerHolder == holder) && !n.IsRunning(r.Node)
	})
	if i < 0 {
		return nil
	}
	name := n.NameOf(holder)
	owner, isMember := n.Meta.Member(replicas[i].Node)
	switch {
	case !n.IsRunning(holder):
		return apierror.New(pb.ErrorReason_ERROR_REASON_RISK_NOT_ACCEPTED, fmt.Sprintf("%s holds the second copy of the queues of %s, and both are down; "+
			"start one of them, or accept the loss: mqadmin cluster remove node=%s", name, n.NameOf(replicas[i].Node), name))
	case isMember:
		return apierror.New(pb.ErrorReason_ERROR_REASON_RISK_NOT_ACCEPTED, fmt.Sprintf("%s has the only available copy of the queues of %s, which is down; "+
			"first start that node, or remove it: mqadmin cluster remove node=%s", name, owner.Name, owner.Name))
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING,
		name+" is still delivering the only copy of the queues of a removed node; repeat the command later")
}
