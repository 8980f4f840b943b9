package admin

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// mayWorkerCall reports whether an API key with the role worker may call a method.
func mayWorkerCall(method string) bool {
	return slices.Contains([]string{
		pb.WorkService_TakeJobs_FullMethodName, pb.WorkService_ProduceJobs_FullMethodName, pb.IdentityService_ShowIdentity_FullMethodName,
	}, method)
}

// guardWorkerKey limits a key with the role worker to its groups. It runs before a call is forwarded, because the next node sees this
// one as the caller, and before the group is looked up, so that the key learns nothing about other groups.
func (s *Server) guardWorkerKey(c *call, req proto.Message) error {
	if _, produces := req.(*pb.ProduceJobsRequest); produces && c.id.IsWorker() {
		return s.guardProducerKey(c)
	}
	first, takesJobs := req.(*pb.TakeJobsRequest)
	if !takesJobs || !c.id.IsWorker() {
		return nil
	}
	name := first.GetName()
	if slices.Contains(c.id.Key.Groups, name) {
		c.group.Store(&name)
		return s.verifyKey(c) // the request can arrive long after the key
	}
	s.refused.Inc()
	return apierror.New(pb.ErrorReason_ERROR_REASON_ROLE_TOO_LOW,
		fmt.Sprintf("%s may take the jobs of %.200q, but not those of %.200q", c.id.Name, c.id.Key.Groups, name),
		"role", c.id.nameRole(), "required_role", roleName(pb.Role_ROLE_OPERATOR))
}

// guardProducerKey keeps the call on this node, which checks the topic of each job against the key.
func (s *Server) guardProducerKey(c *call) error {
	if len(c.id.Key.Topics) > 0 && c.target == "" {
		return s.verifyKey(c)
	}
	s.refused.Inc()
	return apierror.New(pb.ErrorReason_ERROR_REASON_ROLE_TOO_LOW,
		fmt.Sprintf("%s may publish jobs only to the topics of its key, which are %.200q, and only on the node that it calls", c.id.Name, c.id.Key.Topics),
		"role", c.id.nameRole(), "required_role", roleName(pb.Role_ROLE_OPERATOR))
}
