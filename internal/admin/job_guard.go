package admin

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file limits the single jobs that a key with the role worker can publish, see and cancel.

// jobRights are the rights of a caller in one group. The zero value has no limits.
type jobRights struct {
	isLimited bool
	// isOwnGroup: the key may take the jobs of the group. topics are those to which it may publish.
	isOwnGroup bool
	topics     []string
}

func (s *Server) refuseWorkerKey(id Identity, format string, args ...any) error {
	s.refused.Inc()
	return apierror.New(pb.ErrorReason_ERROR_REASON_ROLE_TOO_LOW, id.Name+" "+fmt.Sprintf(format, args...),
		"role", id.nameRole(), "required_role", roleName(pb.Role_ROLE_OPERATOR))
}

func (s *Server) refuseGroup(id Identity, name string) error {
	return s.refuseWorkerKey(id, "has rights to the jobs of the groups %.200q and on the topics %.200q, but to none of %.200q", id.Key.Groups, id.Key.Topics, name)
}

// guardWorkerMessage allows what ProduceJobs allows.
func (s *Server) guardWorkerMessage(id Identity, req *pb.PublishMessageRequest) error {
	name, err := s.cfg.ResolveTopic(req.GetTopic())
	switch {
	case err != nil:
		return invalidArgument("topic", err.Error())
	case !id.Key.MayPublish(name):
		return s.refuseWorkerKey(id, "may publish jobs to %.200q, but not to %.200q", id.Key.Topics, name)
	case req.GetRetain():
		return s.refuseWorkerKey(id, "may publish jobs, but no retained messages")
	}
	return nil
}

// jobRequest is the request of a call about the jobs of a group.
type jobRequest interface {
	GetName() string
	GetLocalOnly() bool
}

// guardWorkerJobs keeps a call about jobs on this node, where findJobRights sees the key.
func (s *Server) guardWorkerJobs(c *call, req jobRequest) error {
	if len(c.id.Key.Topics) == 0 && !slices.Contains(c.id.Key.Groups, req.GetName()) {
		return s.refuseGroup(c.id, req.GetName())
	}
	if req.GetLocalOnly() || c.target != "" {
		return s.refuseWorkerKey(c.id, "cannot choose the node for a call about jobs; leave the node out")
	}
	return nil
}

// findJobRights takes the result of findGroup. A key that has no rights in a group does not learn whether that exists.
func (s *Server) findJobRights(ctx context.Context, name string, g groupScope, lookupErr error) (jobRights, error) {
	id, err := s.identity(ctx)
	if err != nil {
		return jobRights{}, err
	}
	if !id.IsWorker() {
		return jobRights{}, lookupErr
	}
	rights := jobRights{isLimited: true, isOwnGroup: slices.Contains(id.Key.Groups, name), topics: id.Key.Topics}
	if rights.isOwnGroup || status.Code(toStatus(lookupErr)) == codes.Unavailable {
		return rights, lookupErr
	}
	getsOwnJobs := lookupErr == nil && slices.ContainsFunc(rights.topics, func(filter string) bool { return topic.Overlaps(filter, g.Filter) })
	if !getsOwnJobs || s.cfg.Declarations.Find(g.Key).IsSink() {
		return rights, s.refuseGroup(id, name)
	}
	return rights, nil
}

// limitCancellation returns the parts of a selection that may be cancelled. A delayed message may have other receivers than the group, so
// it always needs the right to its topic.
func (r jobRights) limitCancellation(s groupinfo.JobSelection) []groupinfo.JobSelection {
	onTopics := s
	onTopics.AnyOf = groupinfo.JoinFilters(r.topics)
	if !r.isOwnGroup {
		return []groupinfo.JobSelection{onTopics}
	}
	inGroup := s
	inGroup.OmitsDelayed, onTopics.State = true, groupinfo.JobDelayed
	if len(r.topics) == 0 || !s.HasState(groupinfo.JobDelayed) {
		return []groupinfo.JobSelection{inGroup}
	}
	return []groupinfo.JobSelection{onTopics, inGroup}
}
