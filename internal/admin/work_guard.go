package admin

import (
	"slices"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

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
