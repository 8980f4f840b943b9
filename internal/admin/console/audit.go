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
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/console/consoleurl"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
)

// auditPage has the administrative actions.
type auditPage struct {
	Caller, Method, Arguments string
	Failed                    bool
	Calls                     []*auditedCall
	Failures                  []*pb.NodeFailure
	// First and Next are addresses of other pages; empty for none.
	First, Next string
}

// auditedCall is one call of a user, with all nodes that recorded it. The first node received the call.
type auditedCall struct {
	*pb.AuditEntry
	Nodes []string
}

// auditRows is how many entries of each node a page has at most.
const auditRows = 100

// audit shows the newest entries of all members. The page does not refresh itself, because with log.audit.reads each
// refresh would add entries.
func (s *Console) audit(r *request) error {
	q := r.URL.Query()
	p := auditPage{Caller: r.queryText("caller"), Method: r.queryText("method"), Arguments: r.queryText("arguments"), Failed: q.Get("failed") != ""}
	view, running, err := r.showCluster()
	if err != nil {
		return err
	}
	method := strings.Replace(p.Method, ".", "Service/", 1)
	req := &pb.ShowAuditRequest{Limit: auditRows, Caller: p.Caller, Method: method, Arguments: p.Arguments, Failed: p.Failed}
	if until, err := time.Parse(time.RFC3339Nano, q.Get("page")); err == nil {
		req.Until = timestamppb.New(until)
	}
	answers := fanout.AskEach(r.Context(), running, func(ctx context.Context, _ string) ([]*pb.AuditEntry, error) {
		stream, err := pb.NewAuditServiceClient(r.conn).ShowAudit(ctx, req)
		var entries []*pb.AuditEntry
		err = fanout.ReceiveAll(stream, err, func(resp *pb.ShowAuditResponse) { entries = append(entries, resp.GetEntries()...) })
		return entries, err
	})
	if i := slices.IndexFunc(answers, func(a fanout.Answer[[]*pb.AuditEntry]) bool { return status.Code(a.Err) == codes.PermissionDenied }); i >= 0 {
		return answers[i].Err
	}
	lists, failures := fanout.Split(answers)
	entries, nextToken := cutEntries(lists)
	p.Calls, p.Failures = mergeForwarded(entries), append(listDownNodes(view), failures...)
	slices.SortStableFunc(p.Calls, func(a, b *auditedCall) int { return b.GetTime().AsTime().Compare(a.GetTime().AsTime()) })
	p.First, p.Next = linkPages("audit", q.Get("page"), nextToken, "caller", p.Caller, "method", p.Method, "arguments", p.Arguments, "failed", q.Get("failed"))
	s.render(r, http.StatusOK, "audit", "Audit log", p)
	return nil
}

// cutEntries returns the entries of the period for which the lists of all nodes are complete, and the token of the page before it.
func cutEntries(lists [][]*pb.AuditEntry) (entries []*pb.AuditEntry, nextToken string) {
	var start time.Time
	for _, list := range lists {
		if len(list) == auditRows && list[0].GetTime().AsTime().After(start) {
			start = list[0].GetTime().AsTime()
			nextToken = start.Format(time.RFC3339Nano)
		}
	}
	return slices.DeleteFunc(slices.Concat(lists...), func(e *pb.AuditEntry) bool { return e.GetTime().AsTime().Before(start) }), nextToken
}

// clockTolerance is how far the clocks of two nodes may differ for their entries to be merged.
const clockTolerance = 2 * time.Second

// mergeForwarded makes one row of a call and the calls that it caused on other nodes. An entry with a different
// result, or whose original call is not in the list, stays a row of its own.
func mergeForwarded(entries []*pb.AuditEntry) []*auditedCall {
	var calls, unmatched []*auditedCall
	for _, e := range entries {
		if e.GetFor() == "" {
			calls = append(calls, &auditedCall{e, []string{e.GetNode()}})
		}
	}
	for _, e := range entries {
		if e.GetFor() == "" {
			continue
		}
		var origin *auditedCall
		least := clockTolerance
		for _, a := range calls {
			isSame := e.GetCaller() == "node "+a.GetNode() && e.GetFor() == a.GetCaller() && e.GetMethod() == a.GetMethod() && e.GetCode() == a.GetCode()
			if d := a.distanceTo(e.GetTime().AsTime()); isSame && d < least && !slices.Contains(a.Nodes, e.GetNode()) {
				origin, least = a, d
			}
		}
		if origin == nil {
			unmatched = append(unmatched, &auditedCall{e, []string{e.GetNode()}})
		} else {
			origin.Nodes = append(origin.Nodes, e.GetNode())
		}
	}
	return append(calls, unmatched...)
}

// distanceTo returns how long before or after the call a time is, or 0 if the call was running then.
func (a *auditedCall) distanceTo(t time.Time) time.Duration {
	end := a.GetTime().AsTime()
	return max(end.Add(-a.GetTook().AsDuration()).Sub(t), t.Sub(end), 0)
}

// IsDryRun reports whether the call only asked what it would change, as the console does before a question.
func (a *auditedCall) IsDryRun() bool {
	return slices.ContainsFunc(a.Fields(), func(f argument) bool { return f.Value == "true" && (f.Name == "dryRun" || f.Name == "validateOnly") })
}

// argument is one field of a request.
type argument struct{ Name, Value string }

// Fields returns the arguments of the call. Arguments that were truncated are not valid JSON and stay one text.
func (a *auditedCall) Fields() []argument {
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
		if t, err := time.Parse(time.RFC3339Nano, text); err == nil {
			return moment(t)
		}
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

// shortMethod is a method without its service's suffix, such as Session.DisconnectSession, or a request with its purpose.
func shortMethod(m string) string {
	if slices.Contains([]string{"POST " + Path + "login", "GET " + linkPath, "GET " + consoleurl.CallbackPath}, m) {
		return "Login (" + m + ")"
	}
	return strings.Replace(m, "Service/", ".", 1)
}
