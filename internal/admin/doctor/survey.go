package doctor

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
)

// Survey finds the problems that show in the status of a cluster. Unlike Check, it sends no test messages and needs only the viewer
// role, so the console can repeat it. The zero value is ready for use.
type Survey struct {
	certificates cache[[]Certificate]
	longQueues   cache[[]longQueue]
}

// Findings are the result of a Survey.
type Findings struct {
	// Problems has the most severe first, and Notes what an operator should know about a healthy cluster.
	Problems, Notes []Problem
	// Histories has the metrics of each node that has answered.
	Histories map[string]*pb.MetricHistory
	// DeadLetters are those of all groups on the nodes that have answered.
	DeadLetters int64
}

// Run asks all nodes at the same time, so that a silent one delays the caller only once. The checks of the whole cluster report no
// errors, because a node that does not answer is a problem of its own.
func (s *Survey) Run(ctx context.Context, conn grpc.ClientConnInterface, view *pb.ShowClusterResponse) Findings {
	var asking sync.WaitGroup
	var ofLosses, ofRefusals, ofGroups []Problem
	var queues []longQueue
	var deadLetters int64
	asking.Go(func() { ofLosses = findEarlierLosses(ctx, conn) })
	asking.Go(func() { ofRefusals = findRefusedPublishers(ctx, conn) })
	asking.Go(func() { ofGroups, deadLetters = findGroupProblems(ctx, conn) })
	asking.Go(func() {
		queues, _ = s.longQueues.get("", longQueuesAge, func() ([]longQueue, error) { return findLongQueues(ctx, conn, view) })
	})
	nodes := fanout.AskEach(ctx, fanout.ListRunning(view), func(ctx context.Context, node string) (state, error) { return s.readState(ctx, conn, node) })
	asking.Wait()
	f := Findings{Problems: problemsOf(view, nodes, queues, slices.Concat(ofRefusals, ofLosses, ofGroups)...), Histories: map[string]*pb.MetricHistory{}}
	f.DeadLetters = deadLetters
	if i := slices.IndexFunc(f.Problems, Problem.IsNote); i >= 0 {
		f.Problems, f.Notes = f.Problems[:i], f.Problems[i:]
	}
	for _, n := range nodes {
		if n.Err == nil {
			f.Histories[n.Node] = n.Value.History
		}
	}
	return f
}

// cache keeps answers of nodes that are expensive to get.
type cache[T any] struct {
	mu   sync.Mutex // guards kept
	kept map[string]cached[T]
}

type cached[T any] struct {
	value T
	until time.Time
}

// get returns the cached answer of a node, or calls ask and caches its answer for a time. Errors
// are not cached.
func (c *cache[T]) get(node string, keep time.Duration, ask func() (T, error)) (T, error) {
	c.mu.Lock()
	k, ok := c.kept[node]
	c.mu.Unlock()
	if ok && time.Now().Before(k.until) {
		return k.value, nil
	}
	v, err := ask()
	if err != nil {
		return v, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.kept == nil {
		c.kept = map[string]cached[T]{}
	}
	c.kept[node] = cached[T]{v, time.Now().Add(keep)}
	return v, nil
}
