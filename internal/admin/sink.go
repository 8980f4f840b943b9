package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/admin/sinkspec"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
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

// repeatIfChanged starts a change again if another call has changed the same group, so that neither change is lost.
func repeatIfChanged(change func() (*pb.Effect, error)) (*pb.Effect, error) {
	for {
		if effect, err := change(); !errors.Is(err, state.ErrGroupChanged) {
			return effect, err
		}
	}
}

func (v sinkService) groups() groupService { return groupService{s: v.s} }

// applySettings asks the target only about new settings, so that a file that this node lacks does not prevent a pause.
func (v sinkService) applySettings(former groupinfo.Declaration, changes *pb.SinkSettings, group *pb.GroupSettings) (groupinfo.Declaration, error) {
	d, err := sinkspec.Apply(former, changes, group)
	if err == nil && d.Sink != former.Sink {
		err = v.s.cfg.Sinks.Check(&d)
	}
	return d, explainFieldError(err)
}

func (v sinkService) AddSink(ctx context.Context, req *pb.AddSinkRequest) (*pb.AddSinkResponse, error) {
	effect, err := repeatIfChanged(func() (*pb.Effect, error) { return v.addSink(ctx, req) })
	return &pb.AddSinkResponse{Effect: effect}, err
}

func (v sinkService) addSink(ctx context.Context, req *pb.AddSinkRequest) (*pb.Effect, error) {
	key := groupspec.KeyOf(req)
	d, err := v.applySettings(sinkspec.NewDeclaration(key), req.GetSettings(), req.GetGroup())
	if err != nil {
		return nil, err
	}
	all, err := v.s.cfg.Declarations.List(ctx)
	if err != nil {
		return nil, err
	}
	var former *groupinfo.Declaration
	if i := slices.IndexFunc(all, func(o *groupinfo.Declaration) bool { return o.Key == key }); i >= 0 {
		former = all[i]
	}
	if former.IsSink() {
		if repeated, err := sinkspec.Apply(*former, req.GetSettings(), req.GetGroup()); err != nil || repeated != *former {
			return nil, apierror.New(pb.ErrorReason_ERROR_REASON_SINK_EXISTS, fmt.Sprintf("the sink %.200q already exists with other settings", key.Name))
		}
		return newEffect(req, nil), nil
	}
	for _, other := range all {
		if other.IsSink() && other.Name == key.Name && other.Mountpoint == key.Mountpoint {
			return nil, apierror.New(pb.ErrorReason_ERROR_REASON_SINK_EXISTS,
				fmt.Sprintf("the sink %.200q already exists with the topic %.200q, so choose another name, or use \"group set\" with new-topic", key.Name, other.Filter))
		}
	}
	if err := d.ValidateNew(v.s.cfg.MaxTopicDepth()); err != nil {
		return nil, explainFieldError(err)
	}
	effect := newEffect(req, counts{"sinks_added": 1})
	if effect.Warnings, err = v.checkAdoption(ctx, key, former); err != nil {
		return nil, err
	}
	addJobLoss(effect, v.groups().PreviewChange(ctx, former, &d))
	warnOfFilters(effect, append(textfile.SplitList(d.Sink.Skip), d.Filter)...)
	return v.s.warnInEffect(effect), explainFieldError(v.s.cfg.Declarations.Put(ctx, former, &d, req.GetDryRun()))
}

// checkAdoption refuses to take a group from its workers. former is nil unless the group is declared.
func (v sinkService) checkAdoption(ctx context.Context, k groupinfo.Key, former *groupinfo.Declaration) (warnings []string, _ error) {
	resp, err := v.groups().InspectGroup(ctx, &pb.InspectGroupRequest{Name: k.Name, Topic: k.Filter, Mountpoint: k.Mountpoint})
	if err != nil && !isGroupUnknown(err) && apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_NODE_DOWN {
		return nil, err
	}
	for _, m := range resp.GetMembers() {
		if !sink.IsMember(m.GetClientId()) { // those of a deleted sink are about to leave
			return nil, invalidArgument("name", fmt.Sprintf("the group %.200q has members, such as %.200q, which would get no more jobs; "+
				"choose another name for the sink, or end their subscriptions", k, m.GetClientId()))
		}
	}
	if former != nil {
		warnings = []string{fmt.Sprintf("the sink takes over the declared group %.200q with its %s, and replaces the settings of that group",
			k, human.Count(groupstats.CountBacklog(resp.GetGroup()), "job"))}
	}
	return warnings, nil
}

func (v sinkService) SetSink(ctx context.Context, req *pb.SetSinkRequest) (*pb.SetSinkResponse, error) {
	if proto.Size(req.GetSettings())+proto.Size(req.GetGroup()) == 0 {
		return nil, missing("settings", "specify at least one setting")
	}
	effect, err := repeatIfChanged(func() (*pb.Effect, error) {
		former, err := v.findSink(ctx, req)
		if err != nil {
			return nil, err
		}
		d, err := v.applySettings(*former, req.GetSettings(), req.GetGroup())
		if err != nil {
			return nil, err
		}
		effect := addJobLoss(newEffect(req, counts{"sinks_changed": oneIf(d != *former)}), v.groups().PreviewChange(ctx, former, &d))
		if d.Sink.Skip != former.Sink.Skip {
			warnOfFilters(effect, textfile.SplitList(d.Sink.Skip)...)
		}
		// An equal declaration is stored too. It must prevail over an earlier change on a node that is cut off.
		return v.s.warnInEffect(effect), v.s.cfg.Declarations.Put(ctx, former, &d, req.GetDryRun())
	})
	return &pb.SetSinkResponse{Effect: effect}, err
}

func (v sinkService) DeleteSink(ctx context.Context, req *pb.DeleteSinkRequest) (*pb.DeleteSinkResponse, error) {
	if req.GetKeepJobs() && req.GetDiscardJobs() {
		return nil, invalidArgument("discard_jobs", "the jobs can be either kept or discarded, not both")
	}
	effect, err := repeatIfChanged(func() (*pb.Effect, error) {
		d, err := v.findSink(ctx, req)
		switch {
		case apierror.ReasonOf(err) == pb.ErrorReason_ERROR_REASON_SINK_UNKNOWN:
			return nil, newUnknownSinkError(req).MarkGoalReached()
		case err != nil:
			return nil, err
		case req.GetKeepJobs():
			return v.detachSink(ctx, req, d)
		}
		return v.deleteWithGroup(ctx, req, d)
	})
	return &pb.DeleteSinkResponse{Effect: effect}, err
}

func (v sinkService) detachSink(ctx context.Context, req *pb.DeleteSinkRequest, former *groupinfo.Declaration) (*pb.Effect, error) {
	d := *former
	d.Sink = groupinfo.Sink{}
	effect := newEffect(req, counts{"sinks_deleted": 1})
	effect.Warnings = []string{fmt.Sprintf(`the group %.200q keeps its jobs and collects new ones until "group delete"`, d.Key)}
	return v.s.warnInEffect(effect), v.s.cfg.Declarations.Put(ctx, former, &d, req.GetDryRun())
}

func (v sinkService) deleteWithGroup(ctx context.Context, req *pb.DeleteSinkRequest, d *groupinfo.Declaration) (*pb.Effect, error) {
	const isDryRun = true // without a majority, the advice to discard the jobs would not help
	if err := v.s.cfg.Declarations.Delete(ctx, d.Key, isDryRun); err != nil {
		return nil, err
	}
	loss := v.groups().PreviewDeletion(ctx, d)
	switch {
	case req.GetDiscardJobs():
	case loss.Jobs+loss.DeadLetters > 0:
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_SINK_HAS_JOBS,
			fmt.Sprintf("the sink %.200q still has %s and %s", d.Name, human.Count(loss.Jobs, "job"), human.Count(loss.DeadLetters, "dead letter")))
	case len(loss.Warnings) > 0:
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_SINK_HAS_JOBS, fmt.Sprintf("the sink %.200q may still have jobs: %s", d.Name, loss.Warnings[0]))
	}
	return addJobLoss(newEffect(req, counts{"sinks_deleted": 1}), loss), v.s.cfg.Declarations.Delete(ctx, d.Key, req.GetDryRun())
}

func newSinkGroupError(k groupinfo.Key) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_GROUP_IS_SINK, fmt.Sprintf("the group %.200q belongs to a sink", k))
}
