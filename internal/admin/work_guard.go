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
	return method == pb.WorkService_TakeJobs_FullMethodName || method == pb.IdentityService_ShowIdentity_FullMethodName
}

// guardWorkerKey limits a key with the role worker to its groups. It runs before a call is forwarded, because the next node sees this
// one as the caller, and before the group is looked up, so that the key learns nothing about other groups.
func (s *Server) guardWorkerKey(c *call, req proto.Message) error {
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
