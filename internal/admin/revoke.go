package admin

import (
	"context"
	"fmt"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// keyCheckInterval is how often the key of a silent stream is checked. A stream that sends checks it
// before each message.
const keyCheckInterval = 200 * time.Millisecond

// verifyKey returns an error if the caller's API key was deleted or has expired since it was checked, or has lost the group
// that the call uses. Its other groups may change.
func (s *Server) verifyKey(c *call) error {
	if c.id.Key == nil || s.cfg.Keys == nil {
		return nil
	}
	used := *c.id.Key
	used.Groups = nil
	if group := c.group.Load(); group != nil {
		used.Groups = []string{*group}
	}
	if err := s.cfg.Keys.Verify(used); err != nil {
		return &apierror.Error{Reason: pb.ErrorReason_ERROR_REASON_NOT_AUTHENTICATED, Err: fmt.Errorf("the call was stopped: %w", err)}
	}
	return nil
}

// endsWithKey reports whether a stream ends when its caller's key does. Joining and leaving replace the
// keys of the node, and must not be interrupted by that.
func (c *call) endsWithKey() bool {
	return c.id.Key != nil && c.method != pb.ClusterService_JoinCluster_FullMethodName && c.method != pb.ClusterService_LeaveCluster_FullMethodName
}

// runWhileKeyIsValid runs a stream, and cancels it when the caller's key is deleted or expires.
func (s *Server) runWhileKeyIsValid(ctx context.Context, c *call, run func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	revoked := make(chan error, 1)
	go func() {
		defer close(revoked)
		var err error
		if cadence.Await(ctx, keyCheckInterval, func() bool { err = s.verifyKey(c); return err != nil }) {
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
