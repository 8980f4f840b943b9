package console

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// auditPage has the administrative actions.
type auditPage struct {
	Caller, Method string
	Failed         bool
	Actions        []*action
	Failures       []*pb.NodeFailure
}

// action is one call of a user, with all nodes that recorded it. The first node received the call.
type action struct {
	*pb.AuditEntry
	Nodes []string
}

// auditRows is how many entries the page has.
const auditRows = 100

// audit shows the newest entries of all members. The page does not refresh itself, because with log.audit.reads each
// refresh would add entries.
func (s *Console) audit(r *request) error {
	q := r.URL.Query()
	p := auditPage{Caller: q.Get("caller"), Method: q.Get("method"), Failed: q.Get("failed") != ""}
	view, running, err := r.showCluster()
	if err != nil {
		return err
	}
	req := &pb.ShowAuditRequest{Limit: auditRows, Caller: p.Caller, Method: strings.Replace(p.Method, ".", "Service/", 1), Failed: p.Failed}
	answers := askAll(r.Context(), running, func(ctx context.Context, _ string) ([]*pb.AuditEntry, error) {
		stream, err := pb.NewAuditServiceClient(r.conn).ShowAudit(ctx, req)
		var entries []*pb.AuditEntry
		err = receiveAll(stream, err, func(resp *pb.ShowAuditResponse) { entries = append(entries, resp.GetEntries()...) })
		return entries, err
	})
	p.Failures = listDownNodes(view)
	var entries []*pb.AuditEntry
	for _, a := range answers {
		if status.Code(a.Err) == codes.PermissionDenied {
			return a.Err
		}
		if a.Err != nil {
			p.Failures = append(p.Failures, &pb.NodeFailure{Node: a.Node, Message: messageOf(a.Err)})
		}
		entries = append(entries, a.Value...)
	}
	p.Actions = mergeForwarded(entries)
	slices.SortStableFunc(p.Actions, func(a, b *action) int { return b.GetTime().AsTime().Compare(a.GetTime().AsTime()) })
	p.Actions = p.Actions[:min(len(p.Actions), auditRows)]
	s.render(r, http.StatusOK, "audit", "Audit log", p)
	return nil
}

// clockTolerance is how far the clocks of two nodes may differ for their entries to be merged.
const clockTolerance = 2 * time.Second

// mergeForwarded makes one action of a call and the calls that it caused on other nodes. An entry with a different
// result, or whose original call is not in the list, stays an action of its own.
func mergeForwarded(entries []*pb.AuditEntry) []*action {
	var actions, unmatched []*action
	for _, e := range entries {
		if e.GetFor() == "" {
			actions = append(actions, &action{e, []string{e.GetNode()}})
		}
	}
	for _, e := range entries {
		if e.GetFor() == "" {
			continue
		}
		var origin *action
		least := clockTolerance
		for _, a := range actions {
			isSame := e.GetCaller() == "node "+a.GetNode() && e.GetFor() == a.GetCaller() && e.GetMethod() == a.GetMethod() && e.GetCode() == a.GetCode()
			if d := a.distanceTo(e.GetTime().AsTime()); isSame && d < least && !slices.Contains(a.Nodes, e.GetNode()) {
				origin, least = a, d
			}
		}
		if origin == nil {
			unmatched = append(unmatched, &action{e, []string{e.GetNode()}})
		} else {
			origin.Nodes = append(origin.Nodes, e.GetNode())
		}
	}
	return append(actions, unmatched...)
}

// distanceTo returns how long before or after the call a time is, or 0 if the call was running then.
func (a *action) distanceTo(t time.Time) time.Duration {
	end := a.GetTime().AsTime()
	return max(end.Add(-a.GetTook().AsDuration()).Sub(t), t.Sub(end), 0)
}

// argument is one field of a request.
type argument struct{ Name, Value string }

// Fields returns the arguments of the call. Arguments that were truncated are not valid JSON and stay one text.
func (a *action) Fields() []argument {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal([]byte(a.GetArguments()), &fields); err != nil {
		return []argument{{Value: a.GetArguments()}}
	}
	var out []argument
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		out = append(out, argument{key, formatJSON(fields[key])})
	}
	return out
}

// formatJSON returns a JSON value without quotation marks, and a setting change as key=value.
func formatJSON(value json.RawMessage) string {
	var (
		text   string
		list   []json.RawMessage
		fields map[string]json.RawMessage
		parts  []string
	)
	switch {
	case json.Unmarshal(value, &text) == nil:
		return text
	case json.Unmarshal(value, &list) == nil:
		for _, item := range list {
			parts = append(parts, formatJSON(item))
		}
		return strings.Join(parts, ", ")
	case json.Unmarshal(value, &fields) != nil:
		return string(value)
	case len(fields) == 2 && fields["key"] != nil && fields["value"] != nil:
		return formatJSON(fields["key"]) + "=" + formatJSON(fields["value"])
	}
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		parts = append(parts, key+": "+formatJSON(fields[key]))
	}
	return "(" + strings.Join(parts, ", ") + ")"
}

// shortMethod is a method without its service's suffix: Session.DisconnectSession.
func shortMethod(m string) string { return strings.Replace(m, "Service/", ".", 1) }
