package admin

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/admin/impact"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

type groupService struct {
	pb.UnsafeGroupServiceServer // a new method must not compile until written
	s                           *Server
	// batch is nil except in the result of BeginBatch.
	batch *figureBatch
}

// Sizes of the lists of groups and dead letters.
const (
	defaultGroupRows = 100
	maxGroupRows     = 1000
	jobPreviewBytes  = 1024
)

// groupScope is the group that a request names, with the nodes that did not answer when it was looked up.
type groupScope struct {
	groupinfo.Key
	failed []*pb.NodeFailure
	// figures are those that findGroup has read.
	figures *pb.Group
	// isLong is as in target.
	isLong bool
}

// askPartitions sends a request with local_only to all data nodes. It returns the answers, and the failures of the other nodes.
func askPartitions[Req, Resp proto.Message](ctx context.Context, s *Server, g groupScope, req Req,
	local func(context.Context, Req) (Resp, error),
) (parts []Resp, failures []*pb.NodeFailure, err error) {
	answers, err := askNodes(ctx, s, target{all: true, skipsWitnesses: true, failed: g.failed, isLong: g.isLong}, req, local)
	parts, failures = fanout.Split(answers)
	return parts, failures, cmp.Or(err, ctx.Err())
}

func groupPageSize(limit uint32) int { return int(min(cmp.Or(limit, defaultGroupRows), maxGroupRows)) }

// ShowGroups omits the retired groups that only wait for the deletion of their declarations.
func (v groupService) ShowGroups(ctx context.Context, req *pb.ShowGroupsRequest) (*pb.ShowGroupsResponse, error) {
	resp, err := v.listGroups(ctx, req)
	if err == nil && !req.GetLocalOnly() && len(resp.GetFailures()) == 0 {
		resp.Groups = slices.DeleteFunc(resp.Groups, groupstats.IsFinished)
	}
	return resp, err
}

// listGroups asks each node for one group more than fits on the page. A group that is among the first of the cluster is
// also among the first of every node that has it, so its sum is complete.
func (v groupService) listGroups(ctx context.Context, req *pb.ShowGroupsRequest) (*pb.ShowGroupsResponse, error) {
	from, err := parseGroupToken(req.GetPageToken())
	if err != nil {
		return nil, err
	}
	size := groupPageSize(req.GetLimit())
	if req.GetLocalOnly() {
		if k := groupspec.KeyOf(req); k.Name != "" && k.Filter != "" && k.Compare(from) >= 0 {
			return &pb.ShowGroupsResponse{Groups: v.s.cfg.GroupMonitor.ListOne(k)}, nil
		}
		if size++; req.GetRanked() { // only the sums can be ranked
			size = math.MaxInt
		}
		isSelected := func(k groupinfo.Key) bool { return groupspec.Selects(groupspec.KeyOf(req), k) }
		return &pb.ShowGroupsResponse{Groups: v.s.cfg.GroupMonitor.ListFrom(from, isSelected, size)}, nil
	}
	local := proto.CloneOf(req)
	local.LocalOnly = true
	parts, failures, err := askPartitions(ctx, v.s, groupScope{}, local, v.ShowGroups)
	if err != nil {
		return nil, err
	}
	var groups []*pb.Group
	for _, part := range parts {
		groups = append(groups, part.GetGroups()...)
	}
	groups = groupstats.Sum(groups, len(failures) > 0)
	resp := &pb.ShowGroupsResponse{Failures: failures}
	if req.GetRanked() {
		groupstats.Rank(groups)
	} else if len(groups) > size {
		resp.NextPageToken = formatGroupToken(groupspec.KeyOf(groups[size]))
	}
	resp.Groups = groups[:min(size, len(groups))]
	for _, g := range resp.GetGroups() {
		g.Owner = v.s.findOwner(state.GroupEntry(groupspec.KeyOf(g)))
	}
	return resp, nil
}

func formatGroupToken(k groupinfo.Key) string {
	return base64.RawURLEncoding.EncodeToString([]byte(k.Mountpoint + "\x00" + k.Name + "\x00" + k.Filter))
}

// parseGroupToken returns the first key of a page.
func parseGroupToken(token string) (groupinfo.Key, error) {
	if token == "" {
		return groupinfo.Key{}, nil
	}
	text, err := base64.RawURLEncoding.DecodeString(token)
	fields := strings.SplitN(string(text), "\x00", 3)
	if err != nil || len(fields) != 3 {
		return groupinfo.Key{}, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT,
			"the page token is not from a list of groups", "argument", "page_token")
	}
	return groupinfo.Key{Mountpoint: fields[0], Name: fields[1], Filter: fields[2]}, nil
}

// findGroup returns the one group of the cluster that a request selects.
func (v groupService) findGroup(ctx context.Context, req groupspec.Named) (groupScope, error) {
	resp, err := v.listGroups(ctx, &pb.ShowGroupsRequest{Name: req.GetName(), Topic: req.GetTopic(), Mountpoint: req.GetMountpoint()})
	if err != nil {
		return groupScope{}, err
	}
	var keys []groupinfo.Key
	groups := omitIfOthers(resp.GetGroups(), func(g *pb.Group) bool { return g.GetRetired() && g.GetUnfinished()+g.GetDeadLetters() == 0 })
	for _, g := range groups {
		keys = append(keys, groupspec.KeyOf(g))
	}
	if failed := resp.GetFailures(); keys == nil && len(failed) > 0 {
		return groupScope{}, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN,
			fmt.Sprintf("the group was not found, but %s did not answer: %s", failed[0].GetNode(), failed[0].GetMessage()), "node", failed[0].GetNode())
	}
	if err := checkOneGroup(req, keys, "group"); err != nil {
		return groupScope{}, err
	}
	return groupScope{Key: keys[0], failed: resp.GetFailures(), figures: groups[0]}, nil
}

// omitIfOthers removes the minor elements from a list, unless it has no others.
func omitIfOthers[T any](list []T, isMinor func(T) bool) []T {
	if others := slices.DeleteFunc(slices.Clone(list), isMinor); len(others) > 0 {
		return others
	}
	return list
}

// checkOneGroup fails unless a request has selected exactly one group.
func checkOneGroup(req groupspec.Named, selected []groupinfo.Key, noun string) error {
	switch {
	case req.GetName() == "":
		return missing("name", "the name of the group is missing")
	case len(selected) > 1:
		return missing("topic", fmt.Sprintf("several groups have this name, such as %.200q and %.200q; specify the topic, and the mountpoint if there is one",
			selected[0], selected[1]))
	case len(selected) == 1:
		return nil
	}
	name := req.GetName()
	if req.GetTopic() != "" {
		name = groupspec.KeyOf(req).String()
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_GROUP_UNKNOWN, fmt.Sprintf("there is no %s %.200q", noun, name))
}

func (v groupService) InspectGroup(ctx context.Context, req *pb.InspectGroupRequest) (*pb.InspectGroupResponse, error) {
	if req.GetLocalOnly() {
		resp := v.readOwnDetails(groupspec.KeyOf(req), req.GetHistory())
		describe := func(j groupinfo.Job) *pb.GroupJob {
			if j.ID == req.GetJobId() {
				return v.describeJob(j, math.MaxInt)
			}
			return v.describeJob(j, jobPreviewBytes)
		}
		jobs, err := v.s.cfg.Groups.OldestJobs(groupspec.KeyOf(req), groupstats.OldestJobs)
		for _, j := range jobs {
			resp.OldestJobs = append(resp.OldestJobs, describe(j))
		}
		if err != nil {
			return resp, err
		}
		jobs, err = v.s.cfg.Groups.NextRetries(groupspec.KeyOf(req), groupstats.OldestJobs)
		for _, j := range jobs {
			resp.RetryingJobs = append(resp.RetryingJobs, describe(j))
		}
		return resp, err
	}
	g, err := v.findGroup(ctx, req)
	if err != nil {
		return nil, err
	}
	local := &pb.InspectGroupRequest{Name: g.Name, Topic: g.Filter, Mountpoint: g.Mountpoint, History: req.GetHistory(), JobId: req.GetJobId(), LocalOnly: true}
	parts, failures, err := askPartitions(ctx, v.s, g, local, v.InspectGroup)
	if err != nil {
		return nil, err
	}
	resp := groupstats.SumDetails(parts, failures)
	if resp.GetGroup() == nil && failures == nil { // it has just ended
		return nil, checkOneGroup(req, nil, "group")
	}
	if req.GetJobId() != "" {
		return resp, checkListSize(ctx, resp)
	}
	return resp, nil
}

// readOwnDetails names a node as taken over only if it was so both before and after the figures were read.
func (v groupService) readOwnDetails(k groupinfo.Key, withHistory bool) *pb.InspectGroupResponse {
	listTakenOver := v.s.watchTakenOver()
	resp := v.s.cfg.GroupMonitor.Inspect(k, withHistory)
	resp.TakenOverNodes = listTakenOver()
	return resp
}

// describeJob copies the beginning of the payload, so that a list does not keep whole messages in memory.
func (v groupService) describeJob(j groupinfo.Job, maxPayload int) *pb.GroupJob {
	payload := j.Message.Payload
	return &pb.GroupJob{
		Id: j.ID, Node: v.s.cfg.Name, Topic: strings.Clone(j.Message.Topic), Payload: slices.Clone(payload[:min(len(payload), maxPayload)]),
		PayloadSize: int64(len(payload)), AcceptedAt: timestamp(j.Accepted), Attempts: int64(j.Attempts), JobId: j.JobID.String(),
		DueAt: timestamp(j.Due), Member: j.Member, Code: uint32(j.Code), Error: j.Error,
	}
}

// singleQuestions is the number of groups about which a batch asks the nodes one by one, before it reads the list of all groups.
const singleQuestions = 16

// figureBatch has the pages of the list of groups that a plan has needed so far.
type figureBatch struct {
	questions int
	groups    map[groupinfo.Key]*pb.Group
	failures  []*pb.NodeFailure
	// next is the token of the first page that has not been read, and isComplete says that there is none.
	next       string
	isComplete bool
}

// BeginBatch implements impact.Groups.
func (v groupService) BeginBatch() impact.Groups {
	v.batch = &figureBatch{groups: map[groupinfo.Key]*pb.Group{}}
	return v
}

// readFigures returns the sum of all nodes, or nil if none of them has the group. It may lack the settings and the verdict.
func (v groupService) readFigures(ctx context.Context, k groupinfo.Key) (*pb.Group, []*pb.NodeFailure, error) {
	if v.batch != nil {
		return v.batch.readFigures(ctx, k, v.listGroups)
	}
	return readGroup(ctx, k, v.listGroups)
}

type groupLister func(context.Context, *pb.ShowGroupsRequest) (*pb.ShowGroupsResponse, error)

func readGroup(ctx context.Context, k groupinfo.Key, list groupLister) (*pb.Group, []*pb.NodeFailure, error) {
	resp, err := list(ctx, &pb.ShowGroupsRequest{Name: k.Name, Topic: k.Filter, Mountpoint: k.Mountpoint})
	return cmp.Or(resp.GetGroups()...), resp.GetFailures(), err
}

func (b *figureBatch) readFigures(ctx context.Context, k groupinfo.Key, list groupLister) (*pb.Group, []*pb.NodeFailure, error) {
	if b.questions++; b.questions <= singleQuestions {
		return readGroup(ctx, k, list)
	}
	for !b.covers(k) {
		if err := ctx.Err(); err != nil {
			return nil, nil, err
		}
		resp, err := list(ctx, &pb.ShowGroupsRequest{Limit: maxGroupRows, PageToken: b.next})
		if err != nil {
			return nil, nil, err
		}
		for _, g := range resp.GetGroups() {
			g.Settings, g.Verdict = nil, nil // they are most of its size
			b.groups[groupspec.KeyOf(g)] = g
		}
		b.failures = addFailures(b.failures, resp.GetFailures())
		b.next, b.isComplete = resp.GetNextPageToken(), resp.GetNextPageToken() == ""
	}
	return b.groups[k], b.failures, nil
}

func (b *figureBatch) covers(k groupinfo.Key) bool {
	next, _ := parseGroupToken(b.next) // listGroups has made it
	return b.isComplete || k.Compare(next) < 0
}

// addFailures names each node only once.
func addFailures(failures, more []*pb.NodeFailure) []*pb.NodeFailure {
	for _, f := range more {
		if !slices.ContainsFunc(failures, func(o *pb.NodeFailure) bool { return o.GetNode() == f.GetNode() }) {
			failures = append(failures, f)
		}
	}
	return failures
}
