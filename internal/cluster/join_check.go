package cluster

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// CheckJoin makes the checks of Join without joining. It returns the names of the members of the other cluster.
func (c *Cluster) CheckJoin(ctx context.Context, discovery string) (members []string, err error) {
	if !c.membershipMu.TryLock() {
		return nil, c.changeRunningError()
	}
	defer c.membershipMu.Unlock()
	if c.seeking.Load() { // checkJoin might then remove a former member with this node's name
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING, c.cfg.Name+" is still looking for its cluster through cluster.seeds")
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.JoinTimeout)
	defer cancel()
	name, address, err := ParseNode(discovery)
	if err != nil {
		return nil, err
	}
	if err := c.checkSessionsRead(); err != nil {
		return nil, err
	}
	conn, remote, err := c.discover(ctx, name, address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	other, err := c.checkJoin(ctx, conn, remote)
	for _, m := range other.GetMembers() {
		members = append(members, m.GetName())
	}
	return members, err
}
