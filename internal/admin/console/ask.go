package console

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
)

// memberTimeout is how long a page waits for a member.
const memberTimeout = 3 * time.Second

// nodeKey is the metadata key of a call that another member shall answer.
const nodeKey = "mqadmin-node"

// answer is the answer of a member, or its error.
type answer[T any] fanout.Answer[T]

// Error is why there is no answer; empty if there is one.
func (a answer[T]) Error() string { return sentence(messageOf(a.Err)) }

// askAll asks members at once. The answers are in their order.
func askAll[T any](ctx context.Context, nodes []string, ask func(ctx context.Context, node string) (T, error)) []answer[T] {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	out := make([]answer[T], len(nodes))
	for i, a := range fanout.Ask(nodes, func(node string) (T, error) { return ask(metadata.AppendToOutgoingContext(ctx, nodeKey, node), node) }) {
		out[i] = answer[T](a)
	}
	return out
}

// showCluster returns the cluster and the names of the members that can be asked.
func (r *request) showCluster() (*pb.ShowClusterResponse, []string, error) {
	view, err := pb.NewClusterServiceClient(r.conn).ShowCluster(r.Context(), &pb.ShowClusterRequest{})
	var running []string
	for _, m := range view.GetMembers() {
		if m.GetRunning() {
			running = append(running, m.GetNode())
		}
	}
	return view, running, err
}

// listDownNodes returns a failure for each node that is not running.
func listDownNodes(view *pb.ShowClusterResponse) (failures []*pb.NodeFailure) {
	for _, m := range view.GetMembers() {
		if !m.GetRunning() {
			failures = append(failures, &pb.NodeFailure{Node: m.GetNode(), Message: "the node is down"})
		}
	}
	return failures
}

// receiveAll calls take with each message of a stream.
func receiveAll[T any](stream grpc.ServerStreamingClient[T], err error, take func(*T)) error {
	for err == nil {
		var resp *T
		if resp, err = stream.Recv(); err == nil {
			take(resp)
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// sessionPage is a part of a list of sessions.
type sessionPage struct {
	Rows    []*pb.SessionRow
	Summary *pb.ShowSessionsSummary
}

// HasMore reports whether other rows follow.
func (p sessionPage) HasMore() bool { return p.Summary.GetNextPageToken() != "" }

func (r *request) showSessions(req *pb.ShowSessionsRequest) (sessionPage, error) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	var page sessionPage
	stream, err := pb.NewSessionServiceClient(r.conn).ShowSessions(ctx, req)
	err = receiveAll(stream, err, func(resp *pb.ShowSessionsResponse) {
		page.Rows = append(page.Rows, resp.GetRows()...)
		if resp.GetSummary() != nil {
			page.Summary = resp.GetSummary()
		}
	})
	return page, err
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
