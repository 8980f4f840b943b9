package admin

import (
	"context"
	"math"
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

// readUndeclaredGroups returns the undeclared groups with the most jobs. It must be called before the members leave.
func (s *Server) readUndeclaredGroups(ctx context.Context) []*pb.Group {
	if s.cfg.Groups == nil {
		return nil
	}
	ctx, cancel := impact.LimitSearch(ctx)
	defer cancel()
	resp, _ := groupService{s: s}.ShowGroups(ctx, &pb.ShowGroupsRequest{Ranked: true, Limit: maxGroupRows})
	return slices.DeleteFunc(resp.GetGroups(), (*pb.Group).GetDeclared)
}

// previewDepartures returns the number of jobs that are lost if the members leave now.
func (s *Server) previewDepartures(ctx context.Context, d departures) uint64 {
	if len(d) == 0 {
		return 0
	}
	return d.countLostJobs(s.readUndeclaredGroups(ctx))
}

// findDepartures returns the groups that a session leaves if it is disconnected, or with cleanup if it is deleted.
func (s *Server) findDepartures(ctx context.Context, id message.SessionID, cleanup bool) departures {
	if s.cfg.Groups == nil {
		return nil
	}
	ctx, cancel := impact.LimitSearch(ctx)
	defer cancel()
	req := &pb.ShowSessionsRequest{Fields: []string{"clean_session", "topic"}, Limit: math.MaxUint32, Filters: []*pb.Filter{
		{Field: "client_id", Operator: pb.Filter_OPERATOR_EQUAL, Value: id.ClientID},
		{Field: "mountpoint", Operator: pb.Filter_OPERATOR_EQUAL, Value: id.Mountpoint},
	}}
	d := departures{}
	_ = s.lists.ShowSessions(ctx, limitsOf(ctx), req, func(resp *pb.ShowSessionsResponse) error {
		for _, row := range resp.GetRows() {
			if cleanup || row.GetCleanSession() {
				d.addSubscription(id.Mountpoint, row.GetTopic())
			}
		}
		return nil
	})
	return d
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
