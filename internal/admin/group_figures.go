package admin

import (
	"cmp"
	"context"
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/impact"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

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
