// Package fanout asks several nodes at the same time, and reports the nodes that did not answer in one form.
package fanout

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Answer is the answer of one node, or its error.
type Answer[T any] struct {
	Node  string
	Value T
	Err   error
}

// ErrorText returns the message of the error, or "" if the node has answered.
func (a Answer[T]) ErrorText() string { return status.Convert(a.Err).Message() }

// Ask calls ask for all nodes at the same time, and returns the answers in the order of the nodes.
func Ask[T any](nodes []string, ask func(node string) (T, error)) []Answer[T] {
	answers := make([]Answer[T], len(nodes))
	var calls sync.WaitGroup
	for i, node := range nodes {
		calls.Go(func() {
			value, err := ask(node)
			answers[i] = Answer[T]{Node: node, Value: value, Err: err}
		})
	}
	calls.Wait()
	return answers
}

// ListFailures returns the field failures of a response.
func ListFailures[T any](answers []Answer[T]) (failures []*pb.NodeFailure) {
	for _, a := range answers {
		if a.Err != nil {
			failures = append(failures, &pb.NodeFailure{Node: a.Node, Message: a.ErrorText()})
		}
	}
	return failures
}

// Split returns the values of the nodes that have answered, and the failures of the others.
func Split[T any](answers []Answer[T]) (values []T, failures []*pb.NodeFailure) {
	for _, a := range answers {
		if a.Err == nil {
			values = append(values, a.Value)
		}
	}
	return values, ListFailures(answers)
}

// NodeTimeout is how long AskEach waits for a node.
const NodeTimeout = 3 * time.Second

// AskEach is Ask for a client of the admin API. The calls that use the context of ask go to its node.
func AskEach[T any](ctx context.Context, nodes []string, ask func(ctx context.Context, node string) (T, error)) []Answer[T] {
	ctx, cancel := context.WithTimeout(ctx, NodeTimeout)
	defer cancel()
	return Ask(nodes, func(node string) (T, error) { return ask(client.OnNode(ctx, node), node) })
}

// ListRunning returns the names of the members that can be asked.
func ListRunning(view *pb.ShowClusterResponse) (names []string) {
	for _, m := range view.GetMembers() {
		if m.GetRunning() {
			names = append(names, m.GetNode())
		}
	}
	return names
}

// ReceiveAll calls take with each message of a stream. err is that of the call that has opened the stream.
func ReceiveAll[T any](stream grpc.ServerStreamingClient[T], err error, take func(*T)) error {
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
