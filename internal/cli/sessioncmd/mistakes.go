package sessioncmd

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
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
			err = checkExclusion(ctx, f, filter.GetField(), filter.GetValue())
		case filter.GetOperator() == pb.Filter_OPERATOR_NOT_MATCH:
			err = checkExcludedPattern(ctx, f, filter)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkTimeUnit refuses a Unix time in another unit, which is before or after every session.
func checkTimeUnit(filter *pb.Filter) error {
	n, _ := strconv.ParseInt(filter.GetValue(), 10, 64)
	var unit string
	switch {
	case n >= 1e9 && n < 1e10:
		unit, n = "seconds", n*1000
	case n >= 1e15 && n < 1e16:
		unit, n = "microseconds", n/1000
	case n >= 1e18:
		unit, n = "nanoseconds", n/1e6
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

// looksMistaken matches a list, a pattern, or a value with quotes or white space. A topic filter can have + and #.
var looksMistaken = regexp.MustCompile(`[,;|*%^\[\]"'\s\pC]|^~|\$$`)

// checkExclusion refuses a value that no session has, if it looks mistaken or differs from that of a session only in its letter case.
func checkExclusion(ctx context.Context, f *command.Factory, field, value string) error {
	if isExcluded, err := hasSessionWith(ctx, f, field, pb.Filter_OPERATOR_EQUAL, value); isExcluded || err != nil {
		return err
	}
	literal := "^" + regexp.QuoteMeta(value) + "$"
	if looksMistaken.MatchString(value) {
		return &kv.Error{
			Message: fmt.Sprintf("%s!=%s spares no session, because its value is compared as one text; nothing was changed", field, value),
			Hint:    "for exactly that text, write " + human.ShellQuote(field+"!~"+literal) + "; otherwise write " + spellExclusions(field, splitItems(value)),
		}
	}
	if hasOtherCase, _ := hasSessionWith(ctx, f, field, pb.Filter_OPERATOR_MATCH, "(?i)"+literal); hasOtherCase { // only texts can be matched
		return &kv.Error{
			Message: fmt.Sprintf("%s!=%s spares no session, but some have that value in another letter case; nothing was changed", field, value),
			Hint:    "write " + human.ShellQuote(field+"!~(?i)"+literal),
		}
	}
	return nil
}

// checkExcludedPattern refuses a list in place of a regular expression. One with an anchor or a bracket is taken as meant.
func checkExcludedPattern(ctx context.Context, f *command.Factory, filter *pb.Filter) error {
	field, value := filter.GetField(), filter.GetValue()
	if !strings.ContainsAny(value, ",; \r") || strings.ContainsAny(value, "^$[{(") {
		return nil
	}
	if isExcluded, err := hasSessionWith(ctx, f, field, pb.Filter_OPERATOR_MATCH, value); isExcluded || err != nil {
		return err
	}
	return &kv.Error{
		Message: fmt.Sprintf("%s!~%s spares no session, because a regular expression is not a list; nothing was changed", field, value),
		Hint:    "write " + human.ShellQuote(field+"!~"+strings.Join(splitItems(value), "|")),
	}
}

func splitItems(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(`,;|[]"'`, r) || unicode.IsSpace(r) })
}

func hasSessionWith(ctx context.Context, f *command.Factory, field string, operator pb.Filter_Operator, value string) (bool, error) {
	ctx, cancel := f.Context(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return false, err
	}
	stream, err := pb.NewSessionServiceClient(conn).ShowSessions(ctx, &pb.ShowSessionsRequest{
		Fields: []string{"client_id"}, Filters: []*pb.Filter{{Field: field, Operator: operator, Value: value}}, Limit: 1,
	})
	if err != nil {
		return false, err
	}
	resp, err := stream.Recv()
	return len(resp.GetRows()) > 0, err
}

// spellExclusions returns one filter for each item, which may be a regular expression, or have * or % for any text.
func spellExclusions(field string, items []string) string {
	words := make([]string, len(items))
	for i, item := range items {
		filter := field + "!=" + item
		switch pattern, isAfterTilde := strings.CutPrefix(item, "~"); {
		case isAfterTilde || strings.HasPrefix(item, "^") || strings.HasSuffix(item, "$"):
			filter = field + "!~" + pattern
		case strings.ContainsAny(item, "*%"):
			filter = field + "!~^" + strings.ReplaceAll(regexp.QuoteMeta(strings.NewReplacer(".*", "*", "%", "*").Replace(item)), `\*`, ".*") + "$"
		}
		words[i] = human.ShellQuote(filter)
	}
	return strings.Join(words, " ")
}

// checkPipedIDs refuses the output of "session show" in a format that has more than the client ids.
func checkPipedIDs(data []byte, lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	var form string
	switch first := lines[0]; {
	case strings.HasPrefix(first, "+--") && strings.HasSuffix(first, "-+"), strings.HasPrefix(first, "client_id,"), strings.Contains(first, "\t"),
		strings.Contains(first, ",true,") || strings.Contains(first, ",false,"): // a row has the column is_online
		form = "a table"
	case strings.HasPrefix(first, "- ") && strings.Contains(first, ": "):
		form = "YAML"
	case strings.IndexAny(first, `[{"`) == 0 && (json.Valid(data) || json.Valid([]byte(first))):
		form = "JSON"
	default:
		return nil
	}
	return &kv.Error{
		Message: "standard input has " + form + ", and not one client id on each line; nothing was changed",
		Hint:    "list the sessions with: session show --client_id --no-headers --no-limit",
	}
}
