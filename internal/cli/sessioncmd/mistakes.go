package sessioncmd

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/shellword"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// This file refuses a selection that cannot be meant, before any session is disconnected or deleted.

func checkConditions(ctx context.Context, f *command.Factory, filters []*pb.Filter) (err error) {
	ctx = command.Unrecorded(ctx)
	for _, filter := range filters {
		switch isExclusion := filter.GetOperator() == pb.Filter_OPERATOR_NOT_EQUAL; {
		case command.IsTimeField(filter.GetField()):
			err = checkTimeUnit(filter)
		case isExclusion && filter.GetField() == "node":
			err = checkExcludedNode(ctx, f, filter.GetValue())
		case isExclusion:
			err = checkExclusion(ctx, f, filter)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkTimeUnit refuses a Unix time in seconds or microseconds, which is before or after every session.
func checkTimeUnit(filter *pb.Filter) error {
	n, _ := strconv.ParseInt(filter.GetValue(), 10, 64)
	var unit string
	switch {
	case n >= 1e9 && n < 1e10:
		unit, n = "seconds", n*1000
	case n >= 1e15 && n < 1e16:
		unit, n = "microseconds", n/1000
	default:
		return nil
	}
	return &kv.Error{
		Message: fmt.Sprintf("%s is in milliseconds, and %s looks like a time in %s; nothing was changed", filter.GetField(), filter.GetValue(), unit),
		Hint:    fmt.Sprintf("write %d instead", n),
	}
}

func checkExcludedNode(ctx context.Context, f *command.Factory, name string) error {
	members, err := f.Members(ctx)
	if err != nil || slices.Contains(members, name) {
		return err
	}
	meant := slices.DeleteFunc(slices.Clone(members), func(member string) bool {
		short, host, _ := strings.Cut(member, "@")
		names := strings.Split(name, ",")
		return !slices.Contains(names, member) && !slices.Contains(names, short) && !slices.Contains(names, host)
	})
	hint := "the members are " + strings.Join(members, ", ")
	if len(meant) > 0 {
		hint = "write " + spellExclusions("node", meant)
	}
	return &kv.Error{Message: fmt.Sprintf("node!=%s spares no session, because no member has that name; nothing was changed", name), Hint: hint}
}

// checkExclusion refuses a list or a pattern, unless a session really has that value.
func checkExclusion(ctx context.Context, f *command.Factory, filter *pb.Filter) error {
	field, value := filter.GetField(), filter.GetValue()
	if !strings.ContainsAny(value, ",|*") {
		return nil
	}
	if isExcluded, err := hasSessionWith(ctx, f, field, value); isExcluded || err != nil {
		return err
	}
	items := strings.FieldsFunc(value, func(r rune) bool { return r == ',' || r == '|' })
	for i := range items {
		items[i] = strings.TrimSpace(items[i])
	}
	return &kv.Error{
		Message: fmt.Sprintf("%s!=%s spares no session, because its value is neither a list nor a pattern; nothing was changed", field, value),
		Hint:    "write " + spellExclusions(field, items),
	}
}

func hasSessionWith(ctx context.Context, f *command.Factory, field, value string) (bool, error) {
	ctx, cancel := f.Context(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return false, err
	}
	stream, err := pb.NewSessionServiceClient(conn).ShowSessions(ctx, &pb.ShowSessionsRequest{
		Fields: []string{"client_id"}, Filters: []*pb.Filter{{Field: field, Operator: pb.Filter_OPERATOR_EQUAL, Value: value}}, Limit: 1,
	})
	if err != nil {
		return false, err
	}
	resp, err := stream.Recv()
	return len(resp.GetRows()) > 0, err
}

// spellExclusions returns one filter for each item, in which * stands for any text.
func spellExclusions(field string, items []string) string {
	words := make([]string, len(items))
	for i, item := range items {
		filter := field + "!=" + item
		if strings.Contains(item, "*") {
			filter = field + "!~^" + strings.ReplaceAll(regexp.QuoteMeta(strings.ReplaceAll(item, ".*", "*")), `\*`, ".*") + "$"
		}
		words[i] = shellword.Quote(filter)
	}
	return strings.Join(words, " ")
}

// checkPipedIDs refuses the output of "session show" in a format that has more than the client ids.
func checkPipedIDs(data []byte, lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	first, form := lines[0], ""
	switch {
	case strings.HasPrefix(first, "+--") && strings.HasSuffix(first, "-+"), strings.HasPrefix(first, "client_id,"):
		form = "a table"
	case strings.IndexAny(first, "[{") == 0 && (json.Valid(data) || json.Valid([]byte(first))):
		form = "JSON"
	default:
		return nil
	}
	return &kv.Error{
		Message: "standard input has " + form + ", and not one client id on each line; nothing was changed",
		Hint:    "list the sessions with: session show --client_id --no-headers --no-limit",
	}
}
