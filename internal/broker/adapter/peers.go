package adapter

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Peers implements admin.Peers.
type Peers struct {
	Self message.NodeID
	Meta *meta.Store
	Port *peer.Port
}

// Names implements admin.Peers.
func (p Peers) Names() []string { return p.nameOthers(p.Meta.Members()) }

// DataNames implements admin.Peers.
func (p Peers) DataNames() []string { return p.nameOthers(p.Meta.DataNodes()) }

func (p Peers) nameOthers(members []*state.Member) []string {
	var out []string
	for _, m := range members {
		if m.ID != p.Self {
			out = append(out, m.Name)
		}
	}
	return out
}

// Conn implements admin.Peers.
func (p Peers) Conn(ctx context.Context, name string) (grpc.ClientConnInterface, error) {
	for _, m := range p.Meta.Members() {
		if m.Name == name {
			if !p.Port.IsUp(m.ID) {
				return nil, errors.New("no link to the node")
			}
			return p.Port.Conn(ctx, m.ID)
		}
	}
	return nil, fmt.Errorf("%s is not a member", name)
}
