package adapter

import (
	"context"
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/admin/web"
	"github.com/mqadmin/mqadmin/internal/cluster/membership"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
)

// Readiness says whether a load balancer should send clients here. It implements web.Readiness.
type Readiness struct {
	Checks  readiness.Checks
	Members *membership.Membership
	Manager *listener.Manager
}

// Node implements web.Readiness. It leaves out the listeners, which package web describes in the words of VerneMQ.
func (r Readiness) Node() (why []string) {
	for _, reason := range r.Checks.FindReasons() {
		if code := reason.GetCode(); code != readiness.Cordoned && code != readiness.ListenerStopped {
			why = append(why, reason.GetText())
		}
	}
	return why
}

// Listeners implements web.Readiness.
func (r Readiness) Listeners() []web.Listener {
	var out []web.Listener
	for _, st := range r.Manager.List() {
		out = append(out, web.Listener{
			Type: st.Config.Type.Shown(), Status: string(st.State), Address: st.Address, Port: st.Port,
			Mountpoint: st.Config.Mountpoint, MaxConnections: st.Config.MaxConnections,
		})
	}
	return out
}

// Offline implements web.Readiness.
func (r Readiness) Offline() []string {
	var out []string
	for _, m := range r.Members.Directory.Show().GetMembers() {
		if !m.GetRunning() {
			out = append(out, m.GetNode())
		}
	}
	return out
}

// StatusPage is /status.json. It implements web.Status.
type StatusPage struct {
	Node  admin.Node
	Peers admin.Peers
}

// Nodes implements web.Status: this node, and those that answer.
func (s StatusPage) Nodes(ctx context.Context) []web.NodeStatus {
	names := s.Peers.Names()
	slices.Sort(names)
	answers, _ := fanout.Split(fanout.Ask(names, func(name string) (*pb.GetNodeStatusResponse, error) {
		conn, err := s.Peers.Conn(ctx, name)
		if err != nil {
			return nil, err
		}
		return pb.NewNodeServiceClient(conn).GetNodeStatus(ctx, &pb.GetNodeStatusRequest{})
	}))
	out := []web.NodeStatus{webStatus(s.Node.Status())}
	for _, r := range answers {
		out = append(out, webStatus(r))
	}
	return out
}

// webStatus is a node's answer as /status.json has it.
func webStatus(r *pb.GetNodeStatusResponse) web.NodeStatus {
	n := web.NodeStatus{
		Name: r.GetNode(), Online: r.GetNumOnline(), Offline: r.GetNumOffline(), MessagesIn: r.GetMsgIn(), MessagesOut: r.GetMsgOut(),
		QueueIn: r.GetQueueIn(), QueueOut: r.GetQueueOut(), QueueDrop: r.GetQueueDrop(), QueueUnhandled: r.GetQueueUnhandled(),
		Queued: r.GetNumQueued(), Subscriptions: r.GetNumSubscriptions(), Retained: r.GetNumRetained(),
		MatchesLocal: r.GetMatchesLocal(), MatchesRemote: r.GetMatchesRemote(), Version: r.GetVersion(), Members: r.GetMembers(),
	}
	for _, l := range r.GetListeners() {
		n.Listeners = append(n.Listeners, web.Listener{
			Type: l.GetType(), Status: l.GetState(), Address: l.GetAddress(), Port: int(l.GetPort()),
			Mountpoint: l.GetMountpoint(), MaxConnections: int(l.GetMaxConnections()),
		})
	}
	return n
}
