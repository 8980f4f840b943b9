//go:build !mqadmin_minimal

package broker

import (
	"context"
	"errors"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// scriptSessions implements lua.Sessions.
type scriptSessions struct {
	sessions *session.Manager
	cluster  *cluster.Cluster
}

// Disconnect implements lua.Sessions.
func (s scriptSessions) Disconnect(ctx context.Context, id message.SessionID, cleanup bool) (bool, error) {
	if s.cluster == nil { // scripts are loaded before there are clients
		return false, nil
	}
	r, err := s.cluster.Disconnect(ctx, &pb.DisconnectSessionRequest{ClientId: id.ClientID, Mountpoint: id.Mountpoint, Cleanup: cleanup})
	return r.GetDisconnected() || r.GetCleaned(), err
}

// Reauthorize implements lua.Sessions.
func (s scriptSessions) Reauthorize(ctx context.Context, id message.SessionID, username string) error {
	if s.sessions == nil {
		return nil
	}
	_, _, err := s.sessions.Reauthorize(ctx, id, username)
	if errors.Is(err, queue.ErrNoSession) {
		return nil
	}
	return err
}
