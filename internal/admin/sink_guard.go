package admin

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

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
