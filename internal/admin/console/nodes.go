package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/doctor"
	"github.com/mqadmin/mqadmin/internal/admin/effect"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// nodePage is the cluster, member by member.
type nodePage struct {
	Cluster *pb.ShowClusterResponse
	Nodes   []node
}

// node is a member with its own description.
type node struct {
	*pb.Member
	// Error is the reason for a missing description; Away: the member was not queried.
	Error string
	Away  bool
	// isAwaited: the holder of its second copy holds its work back.
	isAwaited bool
	facts
}

// facts are the description that a node returns.
type facts struct {
	UsedMemory, DiskFree, DiskSize, Stored int64
	// CPU is a percentage of the processors that the broker may use.
	CPU int64
	// Spooled are bytes on its disk for members that cannot be reached.
	Spooled      int64
	Links        []link
	Listeners    []*pb.Listener
	Certificates []doctor.Certificate
}

// DiskUsed returns the used space of the disk, by the broker and other programs.
func (f facts) DiskUsed() int64 { return f.DiskSize - f.DiskFree }

// link is the connection to another member.
type link struct {
	To string
	// Delay is in microseconds, 0 if none was measured; Waiting are bytes.
	Delay, Waiting int64
}

// factMetrics are the metrics that facts are made of.
func factMetrics() []string {
	return []string{
		"vm_memory_total", "disk_free_bytes", "disk_size_bytes", "message_store_disk_bytes", "cluster_spool_bytes",
		"cluster_link_delay_microseconds", "cluster_link_buffered_bytes", "system_utilization",
	}
}

// take puts the values of metrics in their places.
func (f *facts) take(list []*pb.Metric) {
	links := map[string]*link{}
	linkOf := func(m *pb.Metric) *link {
		to := m.GetLabels()[0].GetValue()
		if links[to] == nil {
			links[to] = &link{To: to}
		}
		return links[to]
	}
	for _, m := range list {
		switch m.GetName() {
		case "vm_memory_total":
			f.UsedMemory = m.GetValue()
		case "system_utilization":
			f.CPU = m.GetValue()
		case "disk_free_bytes":
			f.DiskFree = m.GetValue()
		case "disk_size_bytes":
			f.DiskSize = m.GetValue()
		case "message_store_disk_bytes":
			f.Stored = m.GetValue()
		case "cluster_spool_bytes":
			f.Spooled = m.GetValue()
		case "cluster_link_delay_microseconds":
			linkOf(m).Delay = m.GetValue()
		case "cluster_link_buffered_bytes":
			linkOf(m).Waiting = m.GetValue()
		}
	}
	for _, l := range links {
		f.Links = append(f.Links, *l)
	}
	slices.SortFunc(f.Links, func(a, b link) int { return cmp.Compare(a.To, b.To) })
}

// nodes shows the members.
func (s *Console) nodes(r *request) error {
	view, running, err := r.showCluster()
	if err != nil {
		return err
	}
	p := nodePage{Cluster: view}
	answers := fanout.AskEach(r.Context(), running, func(ctx context.Context, name string) (facts, error) { return s.factsOf(ctx, r, name) })
	for _, m := range view.GetMembers() {
		n := node{Member: m, Away: true, isAwaited: p.Held().awaits(m.GetNode())}
		for _, a := range answers {
			if a.Node == m.GetNode() {
				n.facts, n.Error, n.Away = a.Value, describeError(a.Err), false
			}
		}
		p.Nodes = append(p.Nodes, n)
	}
	s.render(r, http.StatusOK, "nodes", "Nodes", p)
	return nil
}

func (s *Console) factsOf(ctx context.Context, r *request, name string) (f facts, err error) {
	resp, err := pb.NewMetricsServiceClient(r.conn).ShowMetrics(ctx, &pb.ShowMetricsRequest{Names: factMetrics()})
	if err != nil {
		return f, err
	}
	f.take(resp.GetMetrics())
	list, err := pb.NewListenerServiceClient(r.conn).ShowListeners(ctx, &pb.ShowListenersRequest{})
	if err != nil {
		return f, err
	}
	f.Listeners = list.GetListeners()
	f.Certificates, err = s.survey.ListCertificates(ctx, r.conn, name)
	return f, err
}

// HasCopies reports whether any member keeps a second copy.
func (p nodePage) HasCopies() bool {
	return slices.ContainsFunc(p.Nodes, func(n node) bool { return n.GetCopyHolder() != "" })
}

// IsCopyCurrent reports whether the node's holder has all its messages.
func (n node) IsCopyCurrent() bool {
	return n.GetCopyState() == pb.CopyState_COPY_STATE_CURRENT && !n.GetCopyStale()
}

// CopyLabel returns the state of the node's second copy.
func (n node) CopyLabel() string {
	switch {
	case n.GetCopyStale():
		return "not in use yet"
	case n.IsCopyCurrent() && n.Away && n.isAwaited:
		return "current, with held work"
	case n.IsCopyCurrent() && n.Away:
		return "serves the queues"
	case n.IsCopyCurrent():
		return "current"
	case n.GetCopyState() == pb.CopyState_COPY_STATE_HOLDER_DOWN:
		return "holder down"
	case n.Away:
		return "behind"
	}
	return "catching up"
}

// HasZones reports whether any member has a cluster.zone.
func (p nodePage) HasZones() bool {
	return slices.ContainsFunc(p.Nodes, func(n node) bool { return n.GetZone() != "" })
}

// Held returns the work that waits for a silent node.
func (p nodePage) Held() heldWork { return findHeldWork(p.Cluster.GetMembers()) }

// State returns the state of the node in a word or two, and the class of its colour.
func (n node) State() badge {
	switch {
	case n.Away:
		return badge{"down", "bad"}
	case n.GetCordoned():
		return badge{"cordoned", "warn"}
	case n.Ready != nil && !n.GetReady():
		return badge{"not ready", "warn"}
	}
	return badge{"running", "ok"}
}

// Copy is State for the node's second copy.
func (n node) Copy() badge {
	switch {
	case n.IsCopyCurrent():
		return badge{n.CopyLabel(), "ok"}
	case n.Away:
		return badge{n.CopyLabel(), "bad"}
	}
	return badge{n.CopyLabel(), "warn"}
}

// errNoNode refuses a form that would otherwise act on the node that serves the console.
var errNoNode = status.Error(codes.InvalidArgument, "the name of the node is missing")

// drainNode responds when the last client is disconnected.
func drainNode(r *request) (any, error) {
	node := r.formText("node")
	if node == "" {
		return nil, errNoNode
	}
	deadBefore := r.countDeadJobs()
	var result *pb.DrainResult
	req := &pb.DrainNodeRequest{AcceptOutage: r.PostForm.Has("accept_outage")}
	stream, err := pb.NewMaintenanceServiceClient(r.conn).DrainNode(client.OnNode(r.Context(), node), req)
	err = fanout.ReceiveAll(stream, err, func(resp *pb.DrainNodeResponse) {
		if result = resp.GetResult(); result == nil {
			r.reportProgress(resp.GetProgress().GetDone(), resp.GetProgress().GetTotal())
		}
	})
	if err == nil && result == nil {
		err = status.Error(codes.Unavailable, "the drain ended without a result; repeat it")
	}
	if err != nil {
		return nil, err
	}
	report := effect.Read(result)
	report.Warn(r.describeRemains(node))
	for k, dead := range r.countDeadJobs() {
		if before, isKnown := deadBefore[k]; isKnown && dead > before {
			report.Warn(fmt.Sprintf("during the drain, the group %.200q gave up %s; see its dead letters", k, human.Count(dead-before, "job")))
		}
	}
	return report, nil
}

// countDeadJobs returns how many jobs each group has ever given up. It lacks the groups that it cannot read, which must not prevent a drain.
func (r *request) countDeadJobs() map[groupinfo.Key]uint64 {
	const largestPage = 1000
	counts, req := map[groupinfo.Key]uint64{}, &pb.ShowGroupsRequest{Limit: largestPage}
	for hasMore := true; hasMore; hasMore = req.GetPageToken() != "" {
		resp, _ := pb.NewGroupServiceClient(r.conn).ShowGroups(r.Context(), req)
		for _, g := range resp.GetGroups() {
			counts[groupspec.KeyOf(g)] = g.GetDead()
		}
		req.PageToken = resp.GetNextPageToken()
	}
	return counts
}

// describeRemains returns a sentence about the sessions and messages that stay on a drained node, or "".
func (r *request) describeRemains(node string) string {
	view, _, _ := r.showCluster() // the drain has succeeded in any case
	for _, m := range view.GetMembers() {
		if m.GetNode() == node && m.GetSessions()+m.GetQueued() > 0 {
			return fmt.Sprintf("%s still has %s and %s; a session moves when its client connects to another node",
				node, display.CountOf(m.GetSessions(), "session"), display.CountOf(m.GetQueued(), "waiting message"))
		}
	}
	return ""
}

func uncordonNode(r *request) (any, error) {
	if r.formText("node") == "" {
		return nil, errNoNode
	}
	return pb.NewMaintenanceServiceClient(r.conn).UncordonNode(client.OnNode(r.Context(), r.formText("node")), &pb.UncordonNodeRequest{})
}

// IsLastOpen reports whether a drain of a node would leave the cluster without a node that accepts clients.
func (p nodePage) IsLastOpen(node string) bool {
	for _, m := range p.Cluster.GetMembers() {
		if readiness.AcceptsClients(m) && m.GetNode() != node {
			return false
		}
	}
	return true
}
