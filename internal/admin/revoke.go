package admin

import (
	"context"
	"fmt"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// keyCheckInterval is how often the credentials of a silent stream are checked. A stream that sends checks them
// before each message.
const keyCheckInterval = 200 * time.Millisecond

// verifyCaller returns an error if the credentials of a call have ended since they were checked.
func (s *Server) verifyCaller(c *call) error {
	var err error
	switch {
	case c.id.Account != nil:
		err = s.cfg.SignOn.CheckAccount(*c.id.Account)
	case c.id.Key != nil:
		err = s.verifyKey(c)
	}
	if err != nil {
		return &apierror.Error{Reason: pb.ErrorReason_ERROR_REASON_NOT_AUTHENTICATED, Err: fmt.Errorf("the call was stopped: %w", err)}
	}
	return nil
}

// verifyKey returns an error if the caller's API key was deleted or has expired, or has lost the group or a topic that the call may use.
// Its other groups may change.
func (s *Server) verifyKey(c *call) error {
	used := *c.id.Key
	used.Groups = nil
	if c.method != pb.WorkService_ProduceJobs_FullMethodName {
		used.Topics = nil
	}
	if group := c.group.Load(); group != nil {
		used.Groups = []string{*group}
	}
	return s.cfg.Keys.Verify(used)
}

// endsWithCredentials reports whether a stream ends when its caller's key or token does. Joining and leaving replace the
// keys of the node, and must not be interrupted by that.
func (c *call) endsWithCredentials() bool {
	canEnd := c.id.Key != nil || c.id.Account != nil
	return canEnd && c.method != pb.ClusterService_JoinCluster_FullMethodName && c.method != pb.ClusterService_LeaveCluster_FullMethodName
}

// runWhileCallerIsValid runs a stream, and cancels it when the caller's credentials end.
func (s *Server) runWhileCallerIsValid(ctx context.Context, c *call, run func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	revoked := make(chan error, 1)
	go func() {
		defer close(revoked)
		var err error
		if cadence.Await(ctx, keyCheckInterval, func() bool { err = s.verifyCaller(c); return err != nil }) {
			revoked <- err
			cancel()
			c.slot.release() // run stays blocked in a send for as long as its caller does not read
		}
	}()
	defer cancel() // for a panic
	err := run(ctx)
	cancel()
	if cause := <-revoked; cause != nil {
		return cause
	}
	return err
}
