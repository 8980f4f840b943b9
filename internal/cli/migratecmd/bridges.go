package migratecmd

import (
	"context"
	"slices"
	"strings"
	"time"

	adminclient "github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// pollInterval is the time between two looks at a bridge, or at a session of VerneMQ.
const pollInterval = 50 * time.Millisecond

// dropOwnBridges removes the sessions that the bridges of this cluster have at VerneMQ, and records the bridges. A copy of
// one would collect messages for a client that never connects.
func (in *importer) dropOwnBridges(ctx context.Context, sessions []*session) ([]*session, error) {
	if len(sessions) == 0 {
		return sessions, nil
	}
	names, err := in.readBridgeNames(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(sessions, func(s *session) bool {
		name, isOwn := names[s.id.ClientID]
		if !isOwn {
			name, isOwn = strings.CutPrefix(s.id.ClientID, in.clusterID+".") // client_id = auto
		}
		if isOwn {
			in.addNote("note: skipped the session %q, because it belongs to a bridge of this cluster", s.id.ClientID)
			in.bridges = append(in.bridges, name)
		}
		return isOwn
	}), nil
}

// readBridgeNames returns the names of the bridges by the client ids that the members have configured for them.
func (in *importer) readBridgeNames(ctx context.Context) (map[string]string, error) {
	ctx, cancel := in.f.Context(ctx)
	defer cancel()
	resp, err := pb.NewSettingServiceClient(in.conn).ShowSettings(ctx, &pb.ShowSettingsRequest{All: true})
	names := map[string]string{}
	for _, node := range resp.GetNodes() {
		for _, s := range node.GetSettings() {
			key := strings.Split(s.GetKey(), ".") // vmq_bridge.tcp.NAME.client_id
			if len(key) == 4 && key[0] == "vmq_bridge" && key[3] == "client_id" && s.GetValue() != "auto" {
				names[s.GetValue()] = key[2]
			}
		}
	}
	return names, err
}

// awaitBridges waits until the bridges have forwarded their messages to VerneMQ. A message that was published here before a
// session was copied reaches that session only through its old queue.
func (in *importer) awaitBridges(ctx context.Context) error {
	limited, cancel := in.f.Context(ctx)
	defer cancel()
	for _, name := range in.bridges {
		if isEmptied := cadence.Await(limited, pollInterval, func() bool { return in.isBridgeEmpty(limited, name) }); !isEmptied {
			return command.Partial("no queue was moved, because the bridge %q is not running or has a backlog; check \"mqadmin bridge show\", or "+
				"delete the session of a removed bridge in VerneMQ, and repeat the command", name)
		}
	}
	return nil
}

func (in *importer) isBridgeEmpty(ctx context.Context, name string) bool {
	find := func(ctx context.Context) *pb.Bridge {
		resp, _ := pb.NewBridgeServiceClient(in.conn).ShowBridges(ctx, &pb.ShowBridgesRequest{}) // after an error, the caller asks again
		if i := slices.IndexFunc(resp.GetBridges(), func(b *pb.Bridge) bool { return b.GetName() == name }); i >= 0 {
			return resp.GetBridges()[i]
		}
		return nil
	}
	b := find(ctx)
	if b.GetState() == "standby" && b.GetNode() != "" {
		b = find(adminclient.OnNode(ctx, b.GetNode()))
	}
	return b.GetState() == "connected" && b.GetWaiting() == 0
}
