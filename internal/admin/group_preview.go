package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/admin/impact"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cluster/groupsetting"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// The first part of this file counts the jobs that a change of a declaration deletes. The numbers only inform the operator, so a node
// that does not answer is no reason to refuse the change.

// PreviewDeletion implements impact.Groups.
func (v groupService) PreviewDeletion(ctx context.Context, d *groupinfo.Declaration) (loss impact.JobLoss) {
	g, failures, err := v.readFigures(ctx, d.Key)
	jobs := groupstats.CountBacklog(g)
	warn := func(format string, args ...any) {
		loss.Warnings = append(loss.Warnings, fmt.Sprintf("the group %.200q ", d.Key)+fmt.Sprintf(format, args...))
	}
	switch {
	case d.IsHistory():
		if loss.Jobs = int(jobs); jobs > 0 {
			warn("is a history, and loses %s", human.Count(jobs, "message"))
		}
	case d.IsSink(): // its members end with it
		loss.Jobs, loss.DeadLetters = int(jobs+g.GetInFlight()), int(g.GetDeadLetters())
		if loss.Jobs+loss.DeadLetters > 0 {
			warn("ends with its sink, and loses %s and %s", human.Count(loss.Jobs, "job"), human.Count(loss.DeadLetters, "dead letter"))
		}
	case g.GetMembers() > 0:
		warn("has members, so it continues as an undeclared group and keeps its %s until the last member leaves", human.Count(jobs, "job"))
		if d.Paused && jobs > 0 {
			warn(`is paused; without its declaration it resumes, and its members get the backlog of %s; to prevent that, first use "group purge" or "group move"`,
				human.Count(jobs, "job"))
		}
	case jobs+g.GetDeadLetters() > 0:
		loss.Jobs, loss.DeadLetters = int(jobs), int(g.GetDeadLetters())
		warn("has no members, so it ends and loses %s and %s", human.Count(jobs, "job"), human.Count(g.GetDeadLetters(), "dead letter"))
	}
	loss.Warnings = append(loss.Warnings, describeUncounted(d.Key, failures, err)...)
	return loss
}

// CountJobs implements impact.Groups.
func (v groupService) CountJobs(ctx context.Context, k groupinfo.Key) impact.JobLoss {
	g, failures, err := v.readFigures(ctx, k)
	return impact.JobLoss{Jobs: int(g.GetUnfinished()), DeadLetters: int(g.GetDeadLetters()), Warnings: describeUncounted(k, failures, err)}
}

// PreviewChange implements impact.Groups. Of the settings, only a shorter message expiry deletes jobs.
func (v groupService) PreviewChange(ctx context.Context, former, d *groupinfo.Declaration) (loss impact.JobLoss) {
	ctx, cancel := impact.LimitSearch(ctx)
	defer cancel()
	if d.IsHistory() {
		return v.previewHistoryChange(ctx, former, d)
	}
	wasAsShort := former != nil && former.MessageExpiry > 0 && former.MessageExpiry <= d.MessageExpiry
	if d.MessageExpiry == 0 || wasAsShort {
		return loss
	}
	loss = v.countOverdue(ctx, d.Key, d.MessageExpiry)
	if loss.Jobs > 0 {
		loss.Warnings = slices.Insert(loss.Warnings, 0, fmt.Sprintf("with a message expiry of %s, the group %.200q loses %s that arrived earlier than that",
			d.MessageExpiry, d.Key, human.Count(loss.Jobs, "job")))
	}
	return loss
}

// previewHistoryChange counts the messages that a shorter time deletes, and warns of limits that delete more.
func (v groupService) previewHistoryChange(ctx context.Context, former, d *groupinfo.Declaration) (loss impact.JobLoss) {
	if !former.IsHistory() {
		return loss
	}
	g, _, _ := v.readFigures(ctx, d.Key)
	if d.History < former.History && g.GetOldestSeconds() > d.History.Seconds() {
		loss = v.countOverdue(ctx, d.Key, d.History)
		loss.Warnings = append(loss.Warnings, fmt.Sprintf("the history %.200q loses its messages that are older than %s", d.Key, groupsetting.FormatDays(d.History)))
	}
	exceeds := func(size, limit int64) bool { return limit > 0 && size > limit }
	if slices.ContainsFunc(g.GetPartitions(), func(p *pb.GroupPartition) bool {
		return exceeds(p.GetWaiting(), d.MaxMessages) || exceeds(p.GetWaitingBytes(), d.MaxBytes)
	}) {
		loss.Warnings = append(loss.Warnings, fmt.Sprintf("the history %.200q is larger than its new limit, so it loses its oldest messages", d.Key))
	}
	return loss
}

// countOverdue counts the jobs on all nodes that are older than some time. It has warnings only if the count may be incomplete.
func (v groupService) countOverdue(ctx context.Context, k groupinfo.Key, age time.Duration) (loss impact.JobLoss) {
	parts, failures, err := askPartitions(ctx, v.s, groupScope{}, &pb.SetGroupRequest{
		Name: k.Name, Topic: k.Filter, Mountpoint: k.Mountpoint, DryRun: true, LocalOnly: true,
		Settings: &pb.GroupSettings{MessageExpiry: durationpb.New(age)},
	}, v.countOwnOverdue)
	for _, part := range parts {
		loss.Jobs += int(part.GetEffect().GetCounts()[jobsDeleted])
	}
	loss.Warnings = describeUncounted(k, failures, err)
	return loss
}

// countOwnOverdue counts the jobs on this node that are older than the message expiry of the request.
func (v groupService) countOwnOverdue(ctx context.Context, req *pb.SetGroupRequest) (*pb.SetGroupResponse, error) {
	expiry := req.GetSettings().GetMessageExpiry().AsDuration()
	if expiry <= 0 {
		return nil, missing("message_expiry", "local_only needs a message expiry")
	}
	n, oldest := 0, time.Now().Add(-expiry)
	err := v.s.cfg.Groups.EachJob(groupspec.KeyOf(req), func(j groupinfo.Job) bool {
		n += oneIf(j.Accepted.Before(oldest))
		return ctx.Err() == nil
	})
	effect := newEffect(req, counts{jobsDeleted: n})
	effect.DryRun = true
	return &pb.SetGroupResponse{Effect: effect}, cmp.Or(err, ctx.Err())
}

func describeUncounted(k groupinfo.Key, failures []*pb.NodeFailure, err error) (warnings []string) {
	for _, f := range failures {
		warnings = append(warnings, fmt.Sprintf("%s did not answer, so its jobs and members of the group %.200q are not counted: %s",
			f.GetNode(), k, f.GetMessage()))
	}
	if err != nil && warnings == nil {
		return []string{fmt.Sprintf("the jobs that the group %.200q loses could not be counted: %v", k, err)}
	}
	return warnings
}

// addJobLoss adds a preview to the effect of the change.
func addJobLoss(effect *pb.Effect, loss impact.JobLoss) *pb.Effect {
	for key, n := range (counts{jobsDeleted: loss.Jobs, deadLettersDeleted: loss.DeadLetters}) {
		if n > 0 {
			effect.Counts[key] = uint64(n)
		}
	}
	effect.Warnings = append(effect.Warnings, loss.Warnings...)
	return effect
}

// An undeclared group ends with its last subscription. The rest of this file counts the jobs that commands for sessions delete in
// that way. The numbers only inform the operator, so errors leave them at 0.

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
