package readiness

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Standing says whether a node still has a cluster to protect.
type Standing int

const (
	// InService is the standing of a member, and of a node that searches for its cluster.
	InService Standing = iota
	// Removed means that the node was removed from its cluster, and has not joined one since. It has no clients and no vote.
	Removed
	// Dismantled means that the host names of all members were deleted, so no member that stops can return.
	Dismantled
)

// Restart is the result of a node's check of its own next start.
type Restart struct {
	Standing Standing
	// Lasting problems end only if an operator changes something. Passing problems can end by themselves.
	Lasting, Passing []string
}

// CheckSafeToStop adds the problems of the next start to those of the cluster.
func (r Restart) CheckSafeToStop(ctx context.Context, fetch Fetch, req *pb.CheckSafeToStopRequest) (*pb.CheckSafeToStopResponse, error) {
	if r.Standing != InService {
		req = &pb.CheckSafeToStopRequest{}
	}
	resp, err := CheckSafeToStop(ctx, fetch, req)
	if err != nil {
		return nil, err
	}
	if r.Standing == Removed {
		return &pb.CheckSafeToStopResponse{SafeToStop: true, Node: resp.GetNode()}, nil
	}
	problems, canImprove := slices.Concat(r.Lasting, r.Passing), len(r.Passing) > 0
	if !resp.GetSafeToStop() {
		problems, canImprove = append(problems, resp.GetProblem()), canImprove || !resp.GetLasting()
	}
	if len(problems) > 0 {
		resp.SafeToStop, resp.Problem, resp.Lasting = false, strings.Join(problems, "; "), r.Standing == Dismantled || !canImprove
	}
	return resp, nil
}

// isLasting reports whether the problems of the last state come only from settings, or from the lack of a second member.
func (c *stopCheck) isLasting(view *pb.ShowClusterResponse) bool {
	if members := view.GetMembers(); len(members) == 1 {
		return !HasReason(members[0], Seeking)
	}
	corrected := proto.CloneOf(view)
	for _, m := range corrected.GetMembers() {
		if m.GetAutonomy() != nil {
			m.Autonomy.Obstacles = nil
		}
	}
	return (&stopCheck{previous: c.required}).findProblems(corrected) == ""
}
