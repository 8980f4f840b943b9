package admin

import (
	"cmp"
	"context"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/search"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

type nodeService struct {
	pb.UnsafeNodeServiceServer // a new method must not compile until written
	s                          *Server
}

func (n nodeService) GetNodeStatus(ctx context.Context, req *pb.GetNodeStatusRequest) (status *pb.GetNodeStatusResponse, err error) {
	if status = n.s.cfg.Node.Status(); req.GetOwnSubscriptions() {
		status.NumSubscriptions, err = n.countOwnSubscriptions(ctx)
	}
	if req.GetRuleWarnings() {
		status.RuleWarnings = n.s.cfg.Access.ListRuleMistakes()
		status.RefusedSubscriptions = n.s.cfg.Access.ListRefusedSubscriptions()
	}
	if req.GetFullLimits() {
		status.FullLimits = n.s.cfg.ListFullLimits()
	}
	if req.GetClientTroubles() {
		for _, t := range n.s.cfg.ListTroubles() {
			status.ClientTroubles = append(status.ClientTroubles, &pb.ClientTrouble{
				Kind: troubleKinds[t.Kind], ClientId: t.Session.ClientID, Mountpoint: t.Session.Mountpoint,
				Cause: strings.ToValidUTF8(t.Cause, "?"), Count: int64(t.Count),
			})
		}
	}
	return status, err
}

var troubleKinds = [...]pb.ClientTrouble_Kind{
	session.FellBehind: pb.ClientTrouble_KIND_FELL_BEHIND, session.Loops: pb.ClientTrouble_KIND_LOOPS, session.Blocks: pb.ClientTrouble_KIND_BLOCKS,
}

// countOwnSubscriptions returns the number of subscriptions of the sessions that belong to this node.
func (n nodeService) countOwnSubscriptions(ctx context.Context) (count int64, err error) {
	scanErr := n.s.cfg.Sessions.Each(ctx, search.Scope{IsQuick: true}, func(s *session.Info) bool {
		if n.s.cfg.Owners.Owner(s.ID) == n.s.cfg.Name {
			var subs []message.Subscription
			subs, err = n.s.cfg.Sessions.Subscriptions(ctx, s.ID)
			count += int64(len(subs))
		}
		return err == nil
	})
	return count, cmp.Or(err, scanErr)
}

func (n nodeService) PingNode(context.Context, *pb.PingNodeRequest) (*pb.PingNodeResponse, error) {
	return n.s.cfg.Node.Ping(), nil
}

// readStatus returns the status of a member, which may be this node.
func (s *Server) readStatus(ctx context.Context, node string) (*pb.GetNodeStatusResponse, error) {
	return askNode(ctx, s, target{}, node, &pb.GetNodeStatusRequest{}, nodeService{s: s}.GetNodeStatus)
}
