package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// A rebalance works in rounds, because a load balancer sends some of the disconnected clients back to the
// same node. Each round disconnects the excess of every node, waits for the clients to return, and counts again.
// Only connections that are older than the rebalance are closed, so no client moves twice.

const (
	defaultTolerance = 5 // percent
	maxRounds        = 10
	returnPoll       = 250 * time.Millisecond
	// returnTimeout is how long a round waits while no further client returns.
	returnTimeout = 10 * time.Second
)

// move is the number of clients that should go from one node to another. Both are indexes of nodes.
type move struct {
	from, to int
	count    uint64
}

// planMoves returns the moves that even out the counts, or none if all are within tolerance percent of the average.
func planMoves(counts []uint64, tolerance uint32) (moves []move) {
	total, n := sumOf(counts), uint64(len(counts))
	low, high := total/n, (total+n-1)/n
	slack := total * uint64(tolerance) / 100 / n
	if slices.Max(counts) <= high+slack && slices.Min(counts)+slack >= low {
		return nil
	}
	order := make([]int, n) // the fullest nodes keep the remainder
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(counts[b], counts[a]) })
	excess := make([]int64, n)
	for rank, i := range order {
		if excess[i] = int64(counts[i]) - int64(low); uint64(rank) < total%n {
			excess[i]--
		}
	}
	for from := range excess {
		for to := range excess {
			if count := min(excess[from], -excess[to]); count > 0 {
				moves = append(moves, move{from, to, uint64(count)})
				excess[from] -= count
				excess[to] += count
			}
		}
	}
	return moves
}

func sumOf(counts []uint64) (total uint64) {
	for _, n := range counts {
		total += n
	}
	return total
}

// rebalance is one call of RebalanceCluster.
type rebalance struct {
	maintenanceService
	req      *pb.RebalanceClusterRequest
	progress *tally
	started  time.Time
	nodes    []*pb.NodeBalance
}

func (m maintenanceService) RebalanceCluster(req *pb.RebalanceClusterRequest, stream grpc.ServerStreamingServer[pb.RebalanceClusterResponse]) error {
	send := newProgress(stream)
	r := &rebalance{maintenanceService: m, req: req, started: time.Now(), progress: &tally{report: func(p *pb.JobProgress) {
		send.progress(&pb.RebalanceClusterResponse{Event: &pb.RebalanceClusterResponse_Progress{Progress: p}})
	}}}
	result, err := &pb.RebalanceResult{}, r.checkRequest()
	switch {
	case err != nil:
	case req.GetStep() != nil:
		r.progress.add(0, 0) // the calling node waits only briefly for the first message
		result.Disconnected, err = r.stepHere(stream.Context(), req.GetStep())
	default:
		result, err = r.run(stream.Context())
	}
	return send.end(&pb.RebalanceClusterResponse{Event: &pb.RebalanceClusterResponse_Result{Result: result}}, err)
}

func (r *rebalance) checkRequest() error {
	switch {
	case r.req.GetTolerancePercent() > 100:
		return invalidArgument("tolerance", "the tolerance must be at most 100 percent")
	case r.req.GetStep() != nil && r.req.GetDryRun():
		return invalidArgument("step", "a request for a single rebalance step cannot be a dry run")
	}
	names := clusterService{s: r.s}.memberNames()
	for _, to := range r.req.GetRedirects() {
		if !slices.Contains(names, to.GetNode()) {
			return apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN, "the redirect names "+to.GetNode()+", which is not in the cluster", "node", to.GetNode())
		}
		if err := checkRedirect(to.GetAddress()); err != nil {
			return err
		}
	}
	return checkRedirect(r.req.GetStep().GetRedirect())
}

func (r *rebalance) run(ctx context.Context) (*pb.RebalanceResult, error) {
	if err := r.findNodes(ctx); err != nil {
		return nil, err
	}
	counts, err := r.countClients(ctx)
	if err != nil {
		return nil, err
	}
	for i, n := range r.nodes {
		n.Before = counts[i]
	}
	tolerance := cmp.Or(r.req.GetTolerancePercent(), defaultTolerance)
	result := &pb.RebalanceResult{Nodes: r.nodes, DryRun: r.req.GetDryRun()}
	for range maxRounds {
		moves, before := planMoves(counts, tolerance), slices.Clone(counts)
		if len(moves) == 0 {
			break
		}
		for _, m := range moves {
			moved := m.count
			if r.req.GetDryRun() {
				counts[m.from], counts[m.to] = counts[m.from]-moved, counts[m.to]+moved
			} else if moved, err = r.moveBetween(ctx, m); err != nil {
				return nil, fmt.Errorf("could not move more clients from node %s after %d clients were disconnected: %w",
					r.nodes[m.from].GetNode(), result.GetDisconnected(), err)
			}
			r.nodes[m.from].Disconnected += moved
			result.Disconnected += moved
		}
		if r.req.GetDryRun() {
			break
		}
		if counts, err = r.awaitReturn(ctx, sumOf(before)); err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(moves, func(m move) bool { return counts[m.to] > before[m.to] }) {
			break // the clients do not reach other nodes, so another round would only disturb more of them
		}
	}
	for i, n := range r.nodes {
		n.After = counts[i]
	}
	result.Balanced = len(planMoves(counts, tolerance)) == 0
	return result, nil
}

// findNodes selects the nodes that accept clients.
func (r *rebalance) findNodes(ctx context.Context) error {
	view, err := clusterService{s: r.s}.ShowCluster(ctx, nil)
	if err != nil {
		return err
	}
	if !view.GetHasQuorum() {
		return apierror.New(pb.ErrorReason_ERROR_REASON_NO_QUORUM, "clients cannot be moved without a majority of the cluster, "+
			"because they would be unable to reconnect")
	}
	for _, m := range view.GetMembers() {
		if readiness.AcceptsClients(m) {
			r.nodes = append(r.nodes, &pb.NodeBalance{Node: m.GetNode()})
		}
	}
	if len(r.nodes) == 0 {
		return apierror.New(pb.ErrorReason_ERROR_REASON_NOT_READY, "no node accepts clients: "+describeClosedNodes(view.GetMembers()))
	}
	return nil
}

func (r *rebalance) countClients(ctx context.Context) ([]uint64, error) {
	counts := make([]uint64, len(r.nodes))
	for i, n := range r.nodes {
		status, err := r.s.readStatus(ctx, n.GetNode())
		if err != nil {
			return nil, err
		}
		counts[i] = uint64(status.GetNumOnline())
	}
	return counts, nil
}

// awaitReturn waits until the nodes have the expected number of clients again, or that number has stopped growing.
func (r *rebalance) awaitReturn(ctx context.Context, expected uint64) ([]uint64, error) {
	var most uint64
	for grown := time.Now(); cadence.Pause(ctx, returnPoll); {
		counts, err := r.countClients(ctx)
		if total := sumOf(counts); total > most {
			most, grown = total, time.Now()
		}
		if err != nil || most >= expected || time.Since(grown) >= returnTimeout {
			return counts, err
		}
	}
	return nil, ctx.Err()
}

func (r *rebalance) moveBetween(ctx context.Context, m move) (uint64, error) {
	// MinAge is too low by the time that the step needs to reach its node, so no client may return that soon after the start.
	cadence.Pause(ctx, returnPoll-time.Since(r.started))
	step := &pb.RebalanceStep{Count: m.count, MinAge: durationpb.New(time.Since(r.started))}
	for _, to := range r.req.GetRedirects() {
		if to.GetNode() == r.nodes[m.to].GetNode() {
			step.Redirect = to.GetAddress()
		}
	}
	node := r.nodes[m.from].GetNode()
	if node == r.s.cfg.Name {
		return r.stepHere(ctx, step)
	}
	var result *pb.RebalanceResult
	onProgress := r.progress.follow()
	err := followStream(ctx, r.s, node, func(ctx context.Context, conn grpc.ClientConnInterface) (grpc.ServerStreamingClient[pb.RebalanceClusterResponse], error) {
		return pb.NewMaintenanceServiceClient(conn).RebalanceCluster(ctx, &pb.RebalanceClusterRequest{Rate: r.req.GetRate(), Step: step})
	}, func(resp *pb.RebalanceClusterResponse) error {
		onProgress(resp.GetProgress())
		result = resp.GetResult()
		return nil
	})
	if result == nil {
		return 0, cmp.Or(toStatus(err), errNoResult)
	}
	return result.GetDisconnected(), nil
}

func (r *rebalance) stepHere(ctx context.Context, step *pb.RebalanceStep) (uint64, error) {
	list, err := r.listClients(ctx, step.GetMinAge().AsDuration())
	if err != nil {
		return 0, err
	}
	list = list[:min(uint64(len(list)), step.GetCount())]
	return r.moveClients(ctx, list, r.req.GetRate(), step.GetRedirect(), r.progress, ctx.Err)
}
