// Package fanout asks several nodes at the same time, and reports the nodes that did not answer in one form.
package fanout

import (
	"sync"

	"google.golang.org/grpc/status"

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
