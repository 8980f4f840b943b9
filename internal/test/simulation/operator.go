package simulation

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/membership"
)

// ErrDown is the result of a command for a node whose broker does not run, or crashed during the command.
var ErrDown = errors.New("the broker does not run")

// runCommand runs an operator's command on the node's broker.
func (n *Node) runCommand(command func(context.Context, *membership.Membership) error) error {
	p := n.running.Load()
	if p == nil || p.over() {
		return ErrDown
	}
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	err := command(ctx, p.b.Parts().Members)
	if n.running.Load() != p {
		return errors.Join(ErrDown, err)
	}
	return err
}

// DialAdmin connects to the node's admin API with the admin role, as mqadmin does on that host.
func (n *Node) DialAdmin(context.Context) (grpc.ClientConnInterface, error) {
	p := n.listening.Load()
	if p == nil || p.ctx.Err() != nil || p.over() {
		return nil, ErrDown
	}
	return p.b.ConnectAdmin(admin.Identity{Name: "uid 0", Role: pb.Role_ROLE_ADMIN, IsOnSocket: true}), nil
}

// JoinAddress returns the argument discovery-node for a join to this node.
func (n *Node) JoinAddress() string { return n.Name + "@" + n.port() }

// Join makes the node a member of another's cluster.
func (n *Node) Join(other *Node) error {
	return n.runCommand(func(ctx context.Context, m *membership.Membership) error {
		_, err := m.Joiner.Join(ctx, other.JoinAddress(), func(_ pb.JoinPhase, text string) {
			n.c.History.Add(n.Name, "join: %s", text)
		})
		return err
	})
}

// JoinCluster is `cluster join`, which repeats its attempts. The end of ctx interrupts it.
func (n *Node) JoinCluster(ctx context.Context, other *Node, onStep func(pb.JoinPhase)) error {
	p := n.running.Load()
	if p == nil || p.over() {
		return ErrDown
	}
	req := &pb.JoinClusterRequest{DiscoveryNode: other.JoinAddress()}
	_, err := p.b.Parts().Members.Joiner.JoinCluster(ctx, req, func(step pb.JoinPhase, text string) {
		n.c.History.Add(n.Name, "join to %s: %s", other.Name, text)
		onStep(step)
	})
	return err
}

// Leave takes the node called name out of the cluster, with its queues; asked of any node.
func (n *Node) Leave(name string) error {
	return n.leave(&pb.LeaveClusterRequest{Node: name, KillSessions: true})
}

// Remove is Leave for an operator who accepts that a node which is down takes the copies of other nodes with it.
func (n *Node) Remove(name string) error {
	refusal := n.Leave(name)
	if apierror.ReasonOf(refusal) != pb.ErrorReason_ERROR_REASON_RISK_NOT_ACCEPTED {
		return refusal
	}
	n.c.History.Add(n.Name, "forcing the removal of %s: %v", name, refusal)
	r := &pb.LeaveClusterRequest{Node: name, KillSessions: true, SummaryInterval: durationpb.New(time.Second), Timeout: durationpb.New(n.c.o.LeaveTimeout)}
	return n.runCommand(func(ctx context.Context, m *membership.Membership) error {
		return m.Leaver.Remove(ctx, r, false, func(*pb.LeaveProgress) {})
	})
}

// GiveUp lets the node continue without the node called name, although no majority is left.
func (n *Node) GiveUp(name string) error {
	return n.leave(&pb.LeaveClusterRequest{Node: name, AcceptRisks: []pb.Risk{pb.Risk_RISK_QUORUM_LOSS}})
}

func (n *Node) leave(r *pb.LeaveClusterRequest) error {
	r.SummaryInterval, r.Timeout = durationpb.New(time.Second), durationpb.New(n.c.o.LeaveTimeout)
	return n.runCommand(func(ctx context.Context, m *membership.Membership) error {
		_, err := m.Leaver.Leave(ctx, r, func(p *pb.LeaveProgress) {
			n.c.History.Add(n.Name, "leave of %s: %v %s", r.GetNode(), p.GetPhase(), p.GetText())
		})
		return err
	})
}

// WipeMetadata removes meta/ from the disk of a node that is down.
func (n *Node) WipeMetadata() error { return n.RemoveData("meta") }

// Renumber gives the cluster port of a node that is down a new address.
func (n *Node) Renumber() {
	n.renumbered.Add(1)
	n.c.History.Add(n.Name, "new address %s", n.port())
}

// ShutOutClients refuses or admits new connections of clients, as a load balancer in front of the node does.
func (n *Node) ShutOutClients(shut bool) { n.shutOut.Store(shut) }

// RemoveData deletes a subdirectory of the data directory of a node that is not running.
func (n *Node) RemoveData(dir string) error {
	n.c.History.Add(n.Name, "%s/ is removed", dir)
	err := n.disk.mem.RemoveAll(dataDir + "/" + dir)
	syncNames(n.disk.mem, "/")
	return err
}

// DialMQTT connects to the node's MQTT listener, for a test that has its own client. The caller closes the connection.
func (n *Node) DialMQTT(ctx context.Context, clientID string) (*Conn, error) {
	return n.dialAsClient(ctx, clientID)
}
