package list

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// filterWords takes words for filters: client-id=X is --client_id=X.
func (o *Options) filterWords(cmd *cobra.Command, words []string) error {
	for _, w := range words {
		at := strings.IndexAny(w, "=!<>")
		if at < 0 {
			return &kv.Error{
				Message: fmt.Sprintf("unexpected argument %q", w),
				Hint:    "filters are written field=value, such as " + o.example() + "=" + w,
			}
		}
		name := strings.ReplaceAll(w[:at], "-", "_")
		if !o.has(name) {
			return o.unknownField(cmd, w[:at])
		}
		if err := cmd.Flags().Set(name, strings.TrimPrefix(w[at:], "=")); err != nil {
			return &kv.Error{Message: err.Error()}
		}
	}
	return nil
}

// example is the field that people filter by most.
func (o *Options) example() string {
	for _, name := range []string{"client_id", "topic"} {
		if o.has(name) {
			return name
		}
	}
	return o.columns[0][0]
}

func (o *Options) has(field string) bool {
	for _, c := range o.columns {
		if c[0] == field {
			return true
		}
	}
	return false
}

func (o *Options) unknownField(cmd *cobra.Command, name string) error {
	e := &kv.Error{Message: fmt.Sprintf("there is no field %q", name)}
	var known []string
	for _, c := range o.columns {
		known = append(known, c[0])
	}
	switch s := kv.Suggest(strings.ReplaceAll(name, "-", "_"), known); {
	case cmd.Flags().Lookup(name) != nil:
		e.Hint = name + " is a flag: --" + name
	case s != "":
		e.Message += fmt.Sprintf(" (did you mean %q?)", s)
	}
	return e
}

// completeWord completes the field of a filter, and its value as that of its flag.
func (o *Options) completeWord(cmd *cobra.Command, words []string, typed string) ([]string, cobra.ShellCompDirective) {
	key, value, ok := strings.Cut(typed, "=")
	if !ok {
		var fields []string
		for _, c := range o.columns {
			fields = append(fields, c[0]+"=\t"+c[1])
		}
		return kv.Candidates(fields), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
	complete, ok := cmd.GetFlagCompletionFunc(strings.ReplaceAll(key, "-", "_"))
	if !ok {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	values, directive := complete(cmd, words, value)
	for i, v := range values {
		values[i] = key + "=" + v
	}
	return kv.Candidates(values), directive
}

// timeFilters converts a filter on an RFC 3339 time to Unix milliseconds. Users write whole seconds, so equality
// matches the entire second.
func timeFilters(f *pb.Filter) []*pb.Filter {
	at, err := time.Parse(time.RFC3339, f.GetValue())
	if err != nil {
		return []*pb.Filter{f}
	}
	ms := func(op pb.Filter_Operator, t time.Time) *pb.Filter {
		return &pb.Filter{Field: f.GetField(), Operator: op, Value: strconv.FormatInt(t.UnixMilli(), 10)}
	}
	next := at.Add(time.Second)
	switch f.GetOperator() {
	case pb.Filter_OPERATOR_EQUAL:
		return []*pb.Filter{ms(pb.Filter_OPERATOR_GREATER_OR_EQUAL, at), ms(pb.Filter_OPERATOR_LESS, next)}
	case pb.Filter_OPERATOR_GREATER:
		return []*pb.Filter{ms(pb.Filter_OPERATOR_GREATER_OR_EQUAL, next)}
	case pb.Filter_OPERATOR_LESS_OR_EQUAL:
		return []*pb.Filter{ms(pb.Filter_OPERATOR_LESS, next)}
	default:
		return []*pb.Filter{ms(f.GetOperator(), at)}
	}
}
