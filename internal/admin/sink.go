package admin

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/admin/sinkspec"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

type sinkService struct {
	pb.UnsafeSinkServiceServer // a new method must not compile until written
	s                          *Server
}

// listSinks returns the declarations of the sinks that a request selects.
func (v sinkService) listSinks(ctx context.Context, request groupinfo.Key) ([]*groupinfo.Declaration, error) {
	all, err := v.s.cfg.Declarations.List(ctx)
	return slices.DeleteFunc(all, func(d *groupinfo.Declaration) bool { return !d.IsSink() || !groupspec.Selects(request, d.Key) }), err
}

// findSink returns the one sink that a request selects.
func (v sinkService) findSink(ctx context.Context, req groupspec.Named) (*groupinfo.Declaration, error) {
	if req.GetName() == "" {
		return nil, missing("name", "the name of the sink is missing")
	}
	found, err := v.listSinks(ctx, groupspec.KeyOf(req))
	switch {
	case err != nil:
		return nil, err
	case len(found) > 1:
		return nil, missing("topic", fmt.Sprintf(
			"several sinks have this name, with the groups %.200q and %.200q; specify the topic, and the mountpoint if there is one",
			found[0].Key, found[1].Key))
	case len(found) == 1:
		return found[0], nil
	case v.s.mayLackChanges(): // the majority may have added it
		return nil, meta.ErrNoQuorum
	}
	return nil, newUnknownSinkError(req)
}

func newUnknownSinkError(req groupspec.Named) *apierror.Error {
	text := fmt.Sprintf("there is no sink %.200q", req.GetName())
	if req.GetTopic() != "" {
		text += fmt.Sprintf(" with the topic %.200q", req.GetTopic())
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_SINK_UNKNOWN, text)
}

// ShowSinks lists the sinks that this node knows, with the figures of all nodes.
func (v sinkService) ShowSinks(ctx context.Context, req *pb.ShowSinksRequest) (*pb.ShowSinksResponse, error) {
	if req.GetLocalOnly() {
		return v.showOwnFigures(req), nil
	}
	declarations, err := v.listSinks(ctx, groupinfo.Key{Name: req.GetName()})
	if err != nil || len(declarations) == 0 {
		return &pb.ShowSinksResponse{}, err
	}
	nodes, failures, err := askPartitions(ctx, v.s, groupScope{}, &pb.ShowSinksRequest{Name: req.GetName(), LocalOnly: true}, v.ShowSinks)
	resp := &pb.ShowSinksResponse{Failures: failures}
	var parts []*pb.Group
	for _, node := range nodes {
		for _, part := range node.GetSinks() {
			parts = append(parts, part.GetGroup())
		}
	}
	sums := map[groupinfo.Key]*pb.Group{}
	for _, g := range groupstats.Sum(parts, len(resp.GetFailures()) > 0) {
		sums[groupspec.KeyOf(g)] = g
	}
	for _, d := range declarations {
		described := &pb.Sink{Name: d.Name, Topic: d.Filter, Mountpoint: d.Mountpoint, Settings: sinkspec.Describe(d.Sink), Group: sums[d.Key]}
		described.State, described.Error = groupstats.SummarizeSink(described.GetGroup())
		described.Owner = v.s.findOwner(state.GroupEntry(d.Key))
		resp.Sinks = append(resp.Sinks, described)
	}
	return resp, cmp.Or(err, ctx.Err())
}

// showOwnFigures fills only the group of each sink.
func (v sinkService) showOwnFigures(req *pb.ShowSinksRequest) *pb.ShowSinksResponse {
	resp := &pb.ShowSinksResponse{}
	isSelected := func(k groupinfo.Key) bool { return groupspec.Selects(groupinfo.Key{Name: req.GetName()}, k) }
	for _, g := range v.s.cfg.GroupMonitor.List(isSelected, math.MaxInt) {
		if g.GetSinkType() != "" {
			resp.Sinks = append(resp.Sinks, &pb.Sink{Group: g})
		}
	}
	return resp
}

func (v sinkService) InspectSink(ctx context.Context, req *pb.InspectSinkRequest) (*pb.InspectSinkResponse, error) {
	d, err := v.findSink(ctx, req)
	if err != nil {
		return nil, err
	}
	resp, err := v.ShowSinks(ctx, &pb.ShowSinksRequest{Name: d.Name})
	if err != nil {
		return nil, err
	}
	for _, found := range resp.GetSinks() {
		if groupspec.KeyOf(found) == d.Key {
			return &pb.InspectSinkResponse{Sink: found, Failures: resp.GetFailures()}, nil
		}
	}
	return nil, newUnknownSinkError(req) // it has just been deleted
}

// TestSink asks every node, because each has its own route to the target, and its own files.
func (v sinkService) TestSink(ctx context.Context, req *pb.TestSinkRequest) (*pb.TestSinkResponse, error) {
	d, err := v.findSink(ctx, req)
	if err != nil {
		return nil, err
	}
	sample, err := newSampleJob(d, req.GetSample())
	if err != nil {
		return nil, err
	}
	testHere := func(ctx context.Context, _ *pb.TestSinkRequest) (*pb.TestSinkResponse, error) {
		if v.s.cfg.IsWitness { // it runs no sinks, so it need not reach their targets
			return &pb.TestSinkResponse{}, nil
		}
		ctx, cancel := leaveTimeToAnswer(ctx) // a target that hangs fails its test, and not the call
		defer cancel()
		r := v.s.cfg.Sinks.Test(ctx, d, sample)
		result := &pb.SinkTestResult{Node: v.s.cfg.Name, Passed: r.HasPassed, DeliveriesFail: r.DeliveriesFail, Text: r.Text}
		for _, value := range r.Values {
			result.Values = append(result.Values, &pb.SinkValue{Placeholder: value.Placeholder, Type: value.Type, Value: value.Text})
		}
		return &pb.TestSinkResponse{Results: []*pb.SinkTestResult{result}}, nil
	}
	if req.GetLocalOnly() {
		return testHere(ctx, req)
	}
	asking, cancel := leaveTimeToAnswer(ctx)
	defer cancel()
	local := &pb.TestSinkRequest{Name: d.Name, Topic: d.Filter, Mountpoint: d.Mountpoint, Sample: req.GetSample(), LocalOnly: true}
	answers, err := askNodes(asking, v.s, target{all: true, skipsWitnesses: true, isLong: true}, local, testHere)
	nodes, failures := fanout.Split(answers)
	resp := &pb.TestSinkResponse{Failures: failures}
	for _, node := range nodes {
		resp.Results = append(resp.Results, node.GetResults()...)
	}
	return resp, cmp.Or(err, ctx.Err())
}

// newSampleJob returns nil without a sample. It refuses a message that the sink would never get.
func newSampleJob(d *groupinfo.Declaration, sample *pb.SinkSample) (*sink.Job, error) {
	switch name := sample.GetTopic(); {
	case sample == nil:
		return nil, nil
	case d.Sink.Type != sinkspec.Postgres:
		return nil, invalidArgument("sample", "a sample needs type=postgres, because other targets cannot roll a message back")
	case topic.ValidateName(name, 0) != nil || !topic.Match(d.Filter, name):
		return nil, invalidArgument("sample", fmt.Sprintf("the sample needs a topic without wildcards that matches %.200q", d.Filter))
	case d.Skips(name):
		return nil, invalidArgument("sample", fmt.Sprintf("the sink skips the topic %.200q", name))
	}
	now := time.Now().Truncate(time.Microsecond)
	return &sink.Job{
		ID: fmt.Sprintf("%016x%016x", now.UnixMicro(), 0), ReceivedAt: now, Attempt: 1, Topic: sample.GetTopic(), Payload: sample.GetPayload(), QoS: 1,
		ClientID: "sample", Sender: message.Sender{Username: "sample", Address: netip.IPv6Loopback()},
	}, nil
}
