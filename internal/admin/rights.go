package admin

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

// This file has the rights that depend on the request, and not only on the method. A key with the role worker may use only its own groups and
// topics, and only an administrator may change a sink.

// mayWorkerCall reports whether an API key with the role worker may call a method.
func mayWorkerCall(method string) bool {
	return slices.Contains([]string{
		pb.WorkService_TakeJobs_FullMethodName, pb.WorkService_ProduceJobs_FullMethodName, pb.IdentityService_ShowIdentity_FullMethodName,
		pb.MessageService_PublishMessage_FullMethodName, pb.JobService_ShowJobs_FullMethodName, pb.JobService_CancelJobs_FullMethodName,
	}, method)
}

// guardWorkerKey limits a key with the role worker to its groups and topics. It runs before a call is forwarded, because the next node
// sees this one as the caller.
func (s *Server) guardWorkerKey(c *call, req proto.Message) error {
	if !c.id.IsWorker() {
		return nil
	}
	switch req := req.(type) {
	case *pb.ProduceJobsRequest:
		return s.guardProducerKey(c)
	case *pb.TakeJobsRequest:
		return s.guardTakenGroup(c, req.GetName())
	case *pb.PublishMessageRequest:
		return s.guardWorkerMessage(c.id, req)
	case jobRequest:
		return s.guardWorkerJobs(c, req)
	}
	return nil
}

// guardTakenGroup runs before the group is looked up, so that the key learns nothing about other groups.
func (s *Server) guardTakenGroup(c *call, name string) error {
	if slices.Contains(c.id.Key.Groups, name) {
		c.group.Store(&name)
		return s.verifyKey(c) // the request can arrive long after the key
	}
	return s.refuseWorkerKey(c.id, "may take the jobs of %.200q, but not those of %.200q", c.id.Key.Groups, name)
}

// guardProducerKey keeps the call on this node, which checks the topic of each job against the key.
func (s *Server) guardProducerKey(c *call) error {
	if len(c.id.Key.Topics) > 0 && c.target == "" {
		return s.verifyKey(c)
	}
	return s.refuseWorkerKey(c.id, "may publish jobs only to the topics of its key, which are %.200q, and only on the node that it calls", c.id.Key.Topics)
}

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

// guardSinks lets only administrators change a sink, whether a request names it as a group or by the session of a member.
// It runs before a call is forwarded, because the next node sees this one as the caller. It goes by the fields of the request, so
// that it also covers a new call.
func (s *Server) guardSinks(ctx context.Context, c *call, req proto.Message) error {
	if c.id.Role >= pb.Role_ROLE_ADMIN || s.roles[c.method] == pb.Role_ROLE_VIEWER {
		return nil
	}
	isAboutSink, err := s.wouldChangeSink(ctx, req)
	if err != nil || !isAboutSink {
		return err
	}
	s.refused.Inc()
	has, needs := c.id.nameRole(), roleName(pb.Role_ROLE_ADMIN)
	return apierror.New(pb.ErrorReason_ERROR_REASON_ROLE_TOO_LOW,
		fmt.Sprintf("%s has the role %s, but changing a sink or its jobs requires %s", c.id.Name, has, needs),
		"role", has, "required_role", needs)
}

func (s *Server) wouldChangeSink(ctx context.Context, req proto.Message) (bool, error) {
	switch r := req.(type) {
	case *pb.TraceClientRequest, *pb.AddBanRequest, *pb.DeleteBanRequest: // a trace only reads, and bans do not apply to sinks
		return false, nil
	case groupspec.Named:
		return s.namesSink(ctx, r)
	case interface{ GetClientId() string }:
		return sink.IsMember(r.GetClientId()), nil
	}
	return false, nil
}

func (s *Server) namesSink(ctx context.Context, req groupspec.Named) (bool, error) {
	all, err := s.cfg.Declarations.List(ctx)
	for _, d := range all {
		successor, _ := d.Successor() // the backlog of a former topic is on its way to the sink
		if (d.IsSink() || s.cfg.Declarations.Find(successor).IsSink()) && namesGroup(req, d.Key) {
			return true, nil
		}
	}
	return false, err
}

// namesGroup reports whether a request may select a group, also as the destination of a change.
func namesGroup(req groupspec.Named, k groupinfo.Key) bool {
	named := groupspec.KeyOf(req)
	if named.Name == k.Name && groupspec.Selects(named, k) {
		return true
	}
	mayBeInMountpoint := groupspec.Selects(named, groupinfo.Key{Mountpoint: k.Mountpoint, Name: named.Name, Filter: named.Filter})
	switch r := req.(type) {
	case transferRequest:
		return mayBeInMountpoint && r.GetTo() == k.Name && (r.GetToTopic() == "" || r.GetToTopic() == k.Filter)
	case *pb.SetGroupRequest:
		return mayBeInMountpoint && named.Name == k.Name && r.GetNewTopic() == k.Filter
	}
	return false
}
