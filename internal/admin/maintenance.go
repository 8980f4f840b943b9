package admin

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/admin/search"
	"github.com/mqadmin/mqadmin/internal/admin/waitreport"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Cordon keeps new clients away from this node, even after a restart.
type Cordon interface {
	// IsCordoned also reports the cordon of "cluster leave", which a restart ends.
	IsCordoned() bool
	// Set cordons the node and reports whether that is a change.
	Set(forRemoval, dryRun bool) (changed bool, err error)
	// Clear ends any cordon. A node that was removed from its cluster needs standalone.
	Clear(standalone, dryRun bool) (changed bool, err error)
}

const (
	// defaultMoveRate is the number of clients per second that a drain or a rebalance disconnects.
	defaultMoveRate = 500
	// drainPause is the time that clients which were connecting at the cordon get to appear in the list of sessions.
	drainPause = 200 * time.Millisecond
	// maxRedirect bounds a server reference, which is a list of host names and ports.
	maxRedirect = 1024
)

type maintenanceService struct {
	pb.UnsafeMaintenanceServiceServer // a new method must not compile until written
	s                                 *Server
}

func (m maintenanceService) CordonNode(_ context.Context, req *pb.CordonNodeRequest) (*pb.CordonNodeResponse, error) {
	changed, err := m.s.cfg.Cordon.Set(req.GetForRemoval(), req.GetDryRun())
	clients := uint64(m.s.cfg.Node.Status().GetNumOnline())
	return &pb.CordonNodeResponse{Node: m.s.cfg.Name, Changed: changed, Clients: clients, DryRun: req.GetDryRun()}, err
}

func (m maintenanceService) UncordonNode(_ context.Context, req *pb.UncordonNodeRequest) (*pb.UncordonNodeResponse, error) {
	changed, err := m.s.cfg.Cordon.Clear(req.GetStandalone(), req.GetDryRun())
	return &pb.UncordonNodeResponse{Node: m.s.cfg.Name, Changed: changed, DryRun: req.GetDryRun()}, err
}

func (m maintenanceService) DrainNode(req *pb.DrainNodeRequest, stream grpc.ServerStreamingServer[pb.DrainNodeResponse]) error {
	if err := checkRedirect(req.GetRedirect()); err != nil {
		return err
	}
	changed, err := m.cordonForDrain(stream.Context(), req)
	if err != nil {
		return err
	}
	send := newProgress(stream)
	moved, err := m.drain(stream.Context(), req, &tally{report: func(p *pb.JobProgress) {
		send.progress(&pb.DrainNodeResponse{Event: &pb.DrainNodeResponse_Progress{Progress: p}})
	}})
	result := &pb.DrainResult{Node: m.s.cfg.Name, Changed: changed || moved > 0, Disconnected: moved, DryRun: req.GetDryRun()}
	return send.end(&pb.DrainNodeResponse{Event: &pb.DrainNodeResponse_Result{Result: result}}, err)
}

// cordonForDrain cordons this node, unless its clients would have no node to go to.
func (m maintenanceService) cordonForDrain(ctx context.Context, req *pb.DrainNodeRequest) (changed bool, err error) {
	cordon := m.s.cfg.Cordon
	wasCordoned := cordon.IsCordoned()
	clients, err := m.listClients(ctx, 0)
	if err != nil {
		return false, err
	}
	if req.GetAcceptOutage() || wasCordoned && len(clients)+len(m.s.listWorkCalls()) == 0 {
		return cordon.Set(false, req.GetDryRun())
	}
	if err := m.checkOtherNodeIsOpen(ctx); err != nil {
		return false, err
	}
	if changed, err = cordon.Set(false, req.GetDryRun()); err != nil || wasCordoned || req.GetDryRun() {
		return changed, err
	}
	if err := m.checkOtherNodeIsOpen(ctx); err != nil { // of two simultaneous drains, at least one sees the other's cordon here
		_, undoErr := cordon.Clear(false, false)
		return false, cmp.Or(undoErr, err)
	}
	return changed, nil
}

// checkOtherNodeIsOpen fails if this node is in a cluster in which no other node accepts clients.
func (m maintenanceService) checkOtherNodeIsOpen(ctx context.Context) error {
	outage, err := clusterService{s: m.s}.describeOutageWithout(ctx, m.s.cfg.Name)
	if outage == "" {
		return err
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_RISK_NOT_ACCEPTED, outage, "command", "mqadmin node drain --yes --node "+m.s.cfg.Name)
}

// describeOutageWithout says why the clients of a node have no other node to go to. It returns "" if they have one, or if the node is standalone.
func (c clusterService) describeOutageWithout(ctx context.Context, name string) (string, error) {
	view, err := c.ShowCluster(ctx, nil)
	if err != nil {
		return "", err
	}
	others := slices.DeleteFunc(view.GetMembers(), func(node *pb.Member) bool { return node.GetNode() == name })
	if len(others) == 0 || slices.ContainsFunc(others, readiness.AcceptsClients) {
		return "", nil
	}
	return "no other node accepts clients: " + describeClosedNodes(others), nil
}

// describeClosedNodes says for each node why it accepts no clients.
func describeClosedNodes(nodes []*pb.Member) string {
	reasons := make([]string, len(nodes))
	for i, node := range nodes {
		switch {
		case node.GetWitness():
			reasons[i] = node.GetNode() + " is a witness"
		case !node.GetRunning():
			reasons[i] = node.GetNode() + " is down"
		case node.GetCordoned():
			reasons[i] = node.GetNode() + " is cordoned"
		default:
			reasons[i] = node.GetNode() + " is not ready"
		}
	}
	return strings.Join(reasons, ", ")
}

// drain disconnects clients and the callers of TakeJobs until there are none, and returns their number.
func (m maintenanceService) drain(ctx context.Context, req *pb.DrainNodeRequest, t *tally) (moved uint64, err error) {
	checkCordon := func() error {
		if m.s.cfg.Cordon.IsCordoned() {
			return nil
		}
		return apierror.New(pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING, "the drain was aborted, because the node was uncordoned")
	}
	if req.GetDryRun() {
		list, err := m.listClients(ctx, 0)
		return uint64(len(list) + len(m.s.listWorkCalls())), err
	}
	asked := map[*workCall]bool{}
	for cadence.Pause(ctx, drainPause) {
		workers := m.s.listWorkCalls()
		for _, c := range workers {
			if !asked[c] {
				asked[c] = true
				moved++
				c.askToMove("the node is being drained")
			}
		}
		list, err := m.listClients(ctx, 0)
		if err == nil && len(list) == 0 && len(workers) > 0 && checkCordon() == nil {
			continue // they are finishing their jobs
		}
		if err != nil || len(list) == 0 {
			m.s.cfg.Closer.AwaitRecordedEnds(ctx)
			return moved, cmp.Or(err, checkCordon())
		}
		if err := m.checkListenersClosed(); err != nil {
			return moved, cmp.Or(checkCordon(), err)
		}
		n, err := m.moveClients(ctx, list, req.GetRate(), req.GetRedirect(), t, checkCordon)
		if moved += n; err != nil {
			return moved, err
		}
	}
	return moved, ctx.Err()
}

// checkListenersClosed fails if an operator has started an MQTT listener since the cordon, as the drain would never end.
func (m maintenanceService) checkListenersClosed() error {
	for _, l := range m.s.cfg.Node.Status().GetListeners() {
		if strings.HasPrefix(l.GetType(), "mqtt") && l.GetState() == "running" {
			return apierror.New(pb.ErrorReason_ERROR_REASON_SESSIONS_ONLINE,
				fmt.Sprintf("the listener on %s, port %d, was started during the drain; repeat the drain to close that listener",
					l.GetAddress(), l.GetPort()))
		}
	}
	return nil
}

func checkRedirect(address string) error {
	if len(address) > maxRedirect || strings.ContainsFunc(address, func(r rune) bool { return r < ' ' || r > '~' }) {
		return invalidArgument("redirect", fmt.Sprintf("a redirect must be an address such as mqtt2.example.com:1883, of at most %d ASCII characters", maxRedirect))
	}
	return nil
}

// listClients returns, in random order, the clients that have been connected to this node for at least minAge.
// Bridges and the subscriptions of this API are not clients, and cannot move.
func (m maintenanceService) listClients(ctx context.Context, minAge time.Duration) (list []selected, err error) {
	latest := time.Now().Add(-minAge)
	err = m.s.cfg.Sessions.Each(ctx, search.Scope{IsConnected: true}, func(s *session.Info) bool {
		isMovable := func(c session.Connection) bool {
			return !strings.HasPrefix(c.Listener, WatchListener+".") && (minAge == 0 || !c.StartedAt.After(latest))
		}
		isClient := !s.ID.IsBridge() && !s.ID.IsWorker() || s.ID.IsProducer()
		if s.State == queue.Online && isClient && slices.ContainsFunc(s.Connections, isMovable) {
			list = append(list, newSelected(s))
		}
		return true
	})
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list, err
}

// moveClients lets clients finish their open exchanges and then asks them to use another server, until check fails. It returns how many
// it has disconnected.
func (m maintenanceService) moveClients(ctx context.Context, list []selected, rate uint32, redirect string, t *tally, check func() error) (uint64, error) {
	var moved atomic.Uint64
	t.add(0, uint64(len(list)))
	finisher := m.s.cfg.BeginFinish(packet.UseAnotherServer, redirect)
	defer finisher.Wait()
	err := forEachPaced(ctx, list, cmp.Or(rate, defaultMoveRate), func(s selected) error {
		if err := check(); err != nil {
			return err
		}
		if finisher.AddSession(s.id, s.epoch) {
			moved.Add(1)
		}
		t.add(1, 0)
		return nil
	})
	return moved.Load(), err
}

func (m maintenanceService) ReleaseHeldWork(ctx context.Context, req *pb.ReleaseHeldWorkRequest) (*pb.ReleaseHeldWorkResponse, error) {
	held, node := m.s.cfg.Held, m.s.cfg.Name
	found, err := held.AwaitWaits(ctx)
	if err != nil {
		return nil, err
	}
	var released, remaining waits.List
	for _, w := range found {
		if w.CanBeReleased() {
			released = append(released, w)
		} else {
			remaining = append(remaining, w)
		}
	}
	resp := &pb.ReleaseHeldWorkResponse{Node: node, Changed: len(released) > 0, DryRun: req.GetDryRun()}
	if resp.GetChanged() {
		resp.Holder = released[0].Name
	}
	if resp.GetChanged() && !req.GetDryRun() {
		if remaining, err = held.ReleaseWaits(ctx, released); err != nil {
			return nil, err
		}
		released = slices.DeleteFunc(released, func(w waits.Wait) bool { return slices.ContainsFunc(remaining, w.IsSameAs) })
	}
	resp.Released, resp.Remaining = waitreport.DescribeAll(node, released), waitreport.DescribeAll(node, remaining)
	return resp, nil
}
