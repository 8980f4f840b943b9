package migratecmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// room has the limits of this cluster. Moved messages may exceed them, but the next message of a publisher may not.
type room struct {
	perSession int64              // the lowest max_offline_messages, or -1
	declared   map[groupKey]int64 // max-messages; 0 is no limit
}

func (in *importer) readRoom(ctx context.Context) (room, error) {
	ctx, cancel := in.f.Context(ctx)
	defer cancel()
	r := room{perSession: -1, declared: map[groupKey]int64{}}
	settings, err := pb.NewSettingServiceClient(in.conn).ShowSettings(ctx, &pb.ShowSettingsRequest{All: true})
	if err != nil {
		return r, err
	}
	var limits []int64
	for _, node := range settings.GetNodes() {
		for _, s := range node.GetSettings() {
			if n, err := strconv.ParseInt(s.GetValue(), 10, 64); s.GetKey() == "max_offline_messages" && err == nil && n >= 0 {
				limits = append(limits, n)
			}
		}
	}
	if limits != nil {
		r.perSession = slices.Min(limits)
	}
	for req := (&pb.ShowGroupsRequest{}); ; {
		page, err := pb.NewGroupServiceClient(in.conn).ShowGroups(ctx, req)
		for _, g := range page.GetGroups() {
			if g.GetDeclared() {
				r.declared[groupKey{g.GetMountpoint(), "$share/" + g.GetName() + "/" + g.GetTopic()}] = g.GetSettings().GetMaxMessages()
			}
		}
		if req.PageToken = page.GetNextPageToken(); req.PageToken == "" {
			return r, err
		}
	}
}

// listShortages describes the queues and groups that the waiting messages fill. The old broker does not say to which subscription a
// message belongs, so it counts for each.
func (r room) listShortages(list []*session) (warnings []string) {
	const raiseOffline = "mqadmin set max_offline_messages=-1 --all"
	check := func(name string, length, limit int64, remedy string) {
		if limit >= 0 && length >= max(limit, 1) {
			warnings = append(warnings, fmt.Sprintf("%q has %d messages, and its limit in this cluster is %d; all are kept, but further ones "+
				"would be dropped or refused, so raise the limit before publishers connect: %s", name, length, limit, remedy))
		}
	}
	jobs, members := map[groupKey]int64{}, map[groupKey]int64{}
	for _, s := range list {
		groups := s.listGroups()
		for _, g := range groups {
			jobs[g] += s.waiting
			members[g]++
		}
		if len(groups) < len(s.subs) {
			check(s.id.ClientID, s.waiting, r.perSession, raiseOffline)
		}
	}
	for g, length := range jobs {
		if limit, isDeclared := r.declared[g]; !isDeclared {
			check(g.filter, length, members[g]*r.perSession, raiseOffline)
		} else if limit > 0 {
			check(g.filter, length, limit, "see max-messages in \"mqadmin group set --help\"")
		}
	}
	slices.Sort(warnings)
	if more := len(warnings) - maxListedFailures; more > 0 {
		warnings = append(warnings[:maxListedFailures], fmt.Sprintf("%d more queues are at their limit", more))
	}
	return warnings
}
