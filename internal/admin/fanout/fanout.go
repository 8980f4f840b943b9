// Package fanout asks several nodes at the same time, and reports the nodes that did not answer in one form.
package fanout

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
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

// SumMetrics adds up the metrics of the nodes that have answered. It reuses their metrics for the result.
func SumMetrics(answers []Answer[*pb.ShowMetricsResponse]) *pb.SumMetricsResponse {
	sum, series := &pb.SumMetricsResponse{Failures: ListFailures(answers)}, map[seriesKey]*pb.Metric{}
	for _, a := range answers {
		if a.Err != nil {
			continue
		}
		sum.Nodes = append(sum.Nodes, a.Node)
		for _, m := range a.Value.GetMetrics() {
			if key := keyOf(m); series[key] == nil {
				series[key] = m
			} else {
				addMetric(series[key], m)
			}
		}
	}
	byName := func(a, b seriesKey) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.labels, b.labels)) }
	for _, key := range slices.SortedFunc(maps.Keys(series), byName) {
		sum.Metrics = append(sum.Metrics, series[key])
	}
	return sum
}

// seriesKey identifies the same series on different nodes.
type seriesKey struct{ name, labels string }

func keyOf(m *pb.Metric) seriesKey {
	var labels strings.Builder
	for _, l := range m.GetLabels() {
		labels.WriteString(l.GetName() + "=" + strconv.Quote(l.GetValue()))
	}
	return seriesKey{m.GetName(), labels.String()}
}

// addMetric adds m to total. Nodes of different versions may have different buckets; only the common ones can be summed.
func addMetric(total, m *pb.Metric) {
	total.Value += m.GetValue()
	h := total.GetHistogram()
	if h == nil {
		return
	}
	h.Sum, h.Count = h.GetSum()+m.GetHistogram().GetSum(), h.GetCount()+m.GetHistogram().GetCount()
	var common []*pb.Bucket
	for _, b := range h.GetBuckets() {
		for _, other := range m.GetHistogram().GetBuckets() {
			if (b.Bound == nil) == (other.Bound == nil) && b.GetBound() == other.GetBound() {
				common = append(common, &pb.Bucket{Bound: b.Bound, Count: b.GetCount() + other.GetCount()})
			}
		}
	}
	h.Buckets = common
}
