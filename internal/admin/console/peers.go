package console

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
)

// This file shares the long actions between the nodes, without Raft, so that it also works without a majority.
//
// Each node keeps a list of all operations, and regularly exchanges it with the other nodes. Only the node that runs an operation raises
// its version, so the higher version is the later one. Any node can set IsStopping or IsDismissed, and none clears them. Lists can
// therefore be merged in any order. They are only in memory, and a node that has restarted gets its list back from the others.

const (
	// busyInterval is the time between two exchanges while an operation runs, and idleInterval applies otherwise.
	busyInterval = time.Second
	idleInterval = 10 * time.Second
	// maxSilence is how long an operation may go without a new version before this node checks whether its runner is down.
	maxSilence = 3 * time.Second
)

// Peers connects to the cluster ports of the other nodes.
type Peers interface {
	Names() []string
	Conn(ctx context.Context, name string) (grpc.ClientConnInterface, error)
}

// askPeers makes one call to all other nodes. peers is nil for a console without a cluster.
func askPeers[T any](ctx context.Context, peers Peers, call func(context.Context, clusterpb.ConsoleStateServiceClient) (T, error)) []fanout.Answer[T] {
	if peers == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, fanout.NodeTimeout)
	defer cancel()
	return fanout.Ask(peers.Names(), func(node string) (answer T, _ error) {
		conn, err := peers.Conn(ctx, node)
		if err != nil {
			return answer, err
		}
		return call(ctx, clusterpb.NewConsoleStateServiceClient(conn))
	})
}

// RegisterGRPC adds the calls of the other nodes' consoles to the server of the cluster port.
func RegisterGRPC(r grpc.ServiceRegistrar, operations *Operations, charts *Recorder) {
	clusterpb.RegisterConsoleStateServiceServer(r, stateService{operations: operations, charts: charts})
}

type stateService struct {
	clusterpb.UnsafeConsoleStateServiceServer // a new method must not compile until written
	operations                                *Operations
	charts                                    *Recorder
}

func (s stateService) ExchangeOperations(_ context.Context, theirs *clusterpb.ConsoleOperations) (*clusterpb.ConsoleOperations, error) {
	if err := s.operations.merge(theirs); err != nil {
		return nil, err
	}
	return s.operations.encode(), nil
}

func (s stateService) ReadTrack(_ context.Context, req *clusterpb.ReadTrackRequest) (*clusterpb.ReadTrackResponse, error) {
	return s.charts.exportTrack(req.GetNode()), nil
}

// Run exchanges the operations with the other nodes until ctx ends. It does nothing before the first call of Wake. conn needs the
// role admin, and is used only for reads and dry runs.
func (all *Operations) Run(ctx context.Context, conn grpc.ClientConnInterface) {
	var next <-chan time.Time
	for {
		select {
		case <-all.woken:
		case <-next:
		case <-ctx.Done():
			return
		}
		all.exchange(ctx)
		all.findInterrupted(newInternalRequest(ctx, conn))
		next = time.After(all.chooseInterval())
	}
}

// Wake lets Run begin its next exchange at once.
func (all *Operations) Wake() {
	select {
	case all.woken <- struct{}{}:
	default:
	}
}

func (all *Operations) chooseInterval() time.Duration {
	all.mu.Lock()
	defer all.mu.Unlock()
	if slices.ContainsFunc(all.list, func(op *operation) bool { return op.IsRunning() && !op.IsDismissed }) {
		return busyInterval
	}
	return idleInterval
}

// exchange ignores errors. A node that is down gets the list later, and one of release 0.9 does not have the call.
func (all *Operations) exchange(ctx context.Context) {
	own := all.encode()
	askPeers(ctx, all.peers, func(ctx context.Context, c clusterpb.ConsoleStateServiceClient) (struct{}, error) {
		theirs, err := c.ExchangeOperations(ctx, own)
		if err != nil {
			return struct{}{}, err
		}
		return struct{}{}, all.merge(theirs)
	})
}

// encode gives each operation that runs here a new version, which also tells the other nodes that it is alive.
func (all *Operations) encode() *clusterpb.ConsoleOperations {
	all.mu.Lock()
	defer all.mu.Unlock()
	var shared []operationState
	for _, op := range all.list {
		if op.stop != nil && op.IsRunning() {
			op.Version++
		}
		if !op.isPrivate {
			shared = append(shared, op.operationState)
		}
	}
	list, _ := json.Marshal(shared) //nolint:errchkjson // all fields can be encoded
	return &clusterpb.ConsoleOperations{List: list}
}

func (all *Operations) merge(encoded *clusterpb.ConsoleOperations) error {
	var list []operationState
	if err := json.Unmarshal(encoded.GetList(), &list); err != nil {
		return fmt.Errorf("decoding the long actions of another node: %w", err)
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, theirs := range list {
		op := all.find(theirs.ID)
		if op == nil {
			op = &operation{operationState: theirs, heard: time.Now()}
			all.list = append(all.list, op)
		}
		isStopping, isDismissed := op.IsStopping || theirs.IsStopping, op.IsDismissed || theirs.IsDismissed
		if theirs.Version > op.Version {
			op.operationState, op.heard, op.countedWith = theirs, time.Now(), ""
		}
		op.IsStopping, op.IsDismissed = isStopping, isDismissed
		op.obeyStop()
		if op.IsRunning() && !op.IsDismissed && !all.isFollowing {
			all.Wake() // shortens the interval
		}
	}
	all.isFollowing = slices.ContainsFunc(all.list, func(op *operation) bool { return op.IsRunning() && !op.IsDismissed })
	slices.SortStableFunc(all.list, func(a, b *operation) int { return a.Began.Compare(b.Began) })
	all.trim(keptOperations)
	return nil
}

// findInterrupted marks the operations that no node runs any more, and counts the remaining work of those that can be continued.
func (all *Operations) findInterrupted(r *request) {
	isSilent := func(op *operation) bool {
		return op.IsRunning() && op.stop == nil && time.Since(op.heard) >= maxSilence
	}
	all.mu.Lock()
	hasWork := slices.ContainsFunc(all.list, func(op *operation) bool { return !op.IsDismissed && (isSilent(op) || op.CanContinue()) })
	all.mu.Unlock()
	if !hasWork {
		return
	}
	_, running, err := r.showCluster()
	if err != nil {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, op := range all.list {
		switch {
		case !isSilent(op):
		case op.Runner == all.node: // an earlier process has begun it, and the other nodes see that this node is running
			op.IsInterrupted = true
			op.Version++
		case !slices.Contains(running, op.Runner): // the version stays, so the runner can still prove that it is alive
			op.IsInterrupted = true
		}
		if nodes := strings.Join(running, " "); op.CanContinue() && !op.isPrivate && op.countedWith != nodes {
			op.countedWith = nodes
			state := op.operationState
			all.spawn(r.Context(), func(ctx context.Context) { all.recount(r.withContext(ctx), state) })
		}
	}
}

func (all *Operations) recount(r *request, state operationState) {
	a, isKnown := actions[state.Action]
	if !isKnown { // a later release has begun it
		return
	}
	text, failures := a.countRest(r.withForm(state.formOfRest()))
	clauses := []string{text}
	for _, f := range failures {
		clauses = append(clauses, "the part of "+f.GetNode()+" is not counted")
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if op := all.find(state.ID); op != nil {
		op.Rest = sentence(strings.Join(clauses, "; "))
	}
}
