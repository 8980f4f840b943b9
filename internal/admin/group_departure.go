package admin

import (
	"context"
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/admin/impact"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// An undeclared group ends with its last subscription. This file counts the jobs that commands for sessions delete in that way.
// The numbers only inform the operator, so errors leave them at 0.

// departures counts the members that each group loses.
type departures map[groupinfo.Key]int64

// addSubscription ignores a filter that is not shared.
func (d departures) addSubscription(mountpoint, filter string) {
	if name, inner, isShared := topic.SplitShare(topic.ExpandQueue(filter)); isShared {
		d[groupinfo.Key{Mountpoint: mountpoint, Name: name, Filter: inner}]++
	}
}

// countLostJobs returns the backlog of the groups that lose all members. groups is the result of readUndeclaredGroups.
func (d departures) countLostJobs(groups []*pb.Group) (n uint64) {
	for _, g := range groups {
		if leaving := d[groupspec.KeyOf(g)]; leaving > 0 && leaving >= g.GetMembers() {
			n += uint64(groupstats.CountBacklog(g))
		}
	}
	return n
}

// readUndeclaredGroups returns the undeclared groups that have a backlog, or those with the largest. It must be called before the members leave.
func (s *Server) readUndeclaredGroups(ctx context.Context) []*pb.Group {
	if s.cfg.Groups == nil {
		return nil
	}
	ctx, cancel := impact.LimitSearch(ctx)
	defer cancel()
	resp, _ := groupService{s: s}.ShowGroups(ctx, &pb.ShowGroupsRequest{Ranked: true, Limit: maxGroupRows})
	return slices.DeleteFunc(resp.GetGroups(), func(g *pb.Group) bool { return g.GetDeclared() || groupstats.CountBacklog(g) == 0 })
}

// previewDepartures returns the number of jobs that are lost if the members leave now.
func (s *Server) previewDepartures(ctx context.Context, d departures) uint64 {
	if len(d) == 0 {
		return 0
	}
	return d.countLostJobs(s.readUndeclaredGroups(ctx))
}

// countEndingJobs returns the number of jobs that are lost if some of the subscriptions that a search finds end now.
func (s *Server) countEndingJobs(ctx context.Context, search impact.Search, isEnding func(*pb.SessionRow) bool) uint64 {
	groups := s.readUndeclaredGroups(ctx)
	if len(groups) == 0 {
		return 0
	}
	d := departures{}
	search.BySubscription = true
	search.Run(ctx, s.lists, func(row *pb.SessionRow) {
		if isEnding(row) {
			d.addSubscription(row.GetMountpoint(), row.GetTopic())
		}
	})
	return d.countLostJobs(groups)
}

// previewDisconnects returns the number of jobs that are lost if some sessions are disconnected, or with cleanup deleted.
func (s *Server) previewDisconnects(ctx context.Context, ids []message.SessionID, cleanup bool) uint64 {
	var search impact.Search
	if len(ids) == 1 {
		search.Field, search.Value = "client_id", ids[0].ClientID
	}
	isNamed := make(map[message.SessionID]bool, len(ids))
	for _, id := range ids {
		isNamed[id] = true
	}
	return s.countEndingJobs(ctx, search, func(row *pb.SessionRow) bool {
		return (cleanup || row.GetCleanSession()) && isNamed[message.SessionID{Mountpoint: row.GetMountpoint(), ClientID: row.GetClientId()}]
	})
}

// PreviewDisconnects implements impact.Groups.
func (v groupService) PreviewDisconnects(ctx context.Context, search impact.Search, isClosed func(*pb.SessionRow) bool) (warnings []string) {
	n := v.s.countEndingJobs(ctx, search, func(row *pb.SessionRow) bool { return row.GetCleanSession() && isClosed(row) })
	if n > 0 {
		warnings = append(warnings, groupstats.DescribeLastMember(n))
	}
	return warnings
}

// listOwnDepartures returns the groups that sessions of this node leave if they are disconnected, or with cleanup if they are deleted.
func (s *Server) listOwnDepartures(sessions []selected, cleanup bool) (list []*pb.GroupDeparture) {
	if s.cfg.Groups == nil || len(sessions) == 0 {
		return nil
	}
	groupsOf := map[message.SessionID][]groupinfo.Key{}
	for _, r := range s.cfg.Groups.Reports() {
		for _, m := range r.Members {
			id := message.SessionID{Mountpoint: r.Mountpoint, ClientID: m.ClientID}
			groupsOf[id] = append(groupsOf[id], r.Key)
		}
	}
	d := departures{}
	for _, session := range sessions {
		if cleanup || !session.isDurable {
			for _, k := range groupsOf[session.id] {
				d[k]++
			}
		}
	}
	for k, n := range d {
		list = append(list, &pb.GroupDeparture{Name: k.Name, Topic: k.Filter, Mountpoint: k.Mountpoint, Members: n})
	}
	return list[:min(len(list), maxGroupRows)]
}
