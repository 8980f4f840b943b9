package migratecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// dropOwnBridges removes the sessions that the bridges of this cluster have at VerneMQ. A copy of
// one would collect messages for a client that never connects.
func (in *importer) dropOwnBridges(ctx context.Context, sessions []*session) ([]*session, error) {
	if len(sessions) == 0 {
		return sessions, nil
	}
	ids, err := in.readBridgeIDs(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(sessions, func(s *session) bool {
		id := s.id.ClientID
		isOwn := slices.Contains(ids, id) || strings.HasPrefix(id, in.clusterID+".") // client_id = auto
		if isOwn {
			in.notes = append(in.notes, fmt.Sprintf("note: skipped the session %q, because it belongs to a bridge of this cluster", id))
		}
		return isOwn
	}), nil
}

// readBridgeIDs returns the client ids that the members have configured for their bridges.
func (in *importer) readBridgeIDs(ctx context.Context) (ids []string, err error) {
	ctx, cancel := in.f.Context(ctx)
	defer cancel()
	resp, err := pb.NewSettingServiceClient(in.conn).ShowSettings(ctx, &pb.ShowSettingsRequest{All: true})
	for _, node := range resp.GetNodes() {
		for _, s := range node.GetSettings() {
			if strings.HasPrefix(s.GetKey(), "vmq_bridge.") && strings.HasSuffix(s.GetKey(), ".client_id") && s.GetValue() != "auto" {
				ids = append(ids, s.GetValue())
			}
		}
	}
	return ids, err
}
