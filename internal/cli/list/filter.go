package list

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// ParseFilters converts arguments such as user=ann for a command that changes the matching rows. It rejects
// an empty value, which usually comes from an unset shell variable and might match every row.
func ParseFilters(cmd *cobra.Command, columns []Column, words []string) ([]*pb.Filter, error) {
	o := &Options{columns: columns}
	for _, w := range words {
		name, value, err := o.splitFilter(cmd, w)
		if err != nil {
			return nil, err
		}
		if value != "=" && parseFilter(name, value).GetValue() == "" {
			return nil, &kv.Error{Message: fmt.Sprintf("the filter %s has no value", w), Hint: "to match an empty field, write " + name + "=="}
		}
		if value == "=" { // the broker refuses an empty value too
			value = "~^$"
		}
		if err := (&columnFlag{name, o}).Set(value); err != nil {
			return nil, &kv.Error{Message: err.Error()}
		}
	}
	return o.Filters, nil
}

// parseFilter splits the operator off a filter's value.
func parseFilter(field, text string) *pb.Filter {
	for _, o := range operators {
		if value, ok := strings.CutPrefix(text, o.prefix); ok {
			return &pb.Filter{Field: field, Operator: o.op, Value: value}
		}
	}
	return &pb.Filter{Field: field, Operator: pb.Filter_OPERATOR_EQUAL, Value: text}
}

// parseTime returns the period that a text stands for: a second, a day in UTC, or the instant that is a duration ago.
func parseTime(text string, now time.Time) (start time.Time, length time.Duration, ok bool) {
	if at, err := time.Parse(time.RFC3339, text); err == nil {
		return at, time.Second, true
	}
	if at, err := time.Parse(time.DateOnly, text); err == nil {
		return at, 24 * time.Hour, true
	}
	age, ok := command.ParseAge(strings.TrimPrefix(text, "-"))
	return now.Add(-age), time.Millisecond, ok
}

// timeFilters converts a filter on a time to Unix milliseconds. Equality matches the entire second or day.
func timeFilters(f *pb.Filter, now time.Time) ([]*pb.Filter, error) {
	op := f.GetOperator()
	if _, err := strconv.ParseInt(f.GetValue(), 10, 64); err == nil || op == pb.Filter_OPERATOR_MATCH || op == pb.Filter_OPERATOR_NOT_MATCH {
		return []*pb.Filter{f}, nil
	}
	at, length, ok := parseTime(f.GetValue(), now)
	switch {
	case !ok:
		return nil, fmt.Errorf("%s: %q is not a time such as 2027-01-31T23:59:59Z, a date such as 2027-01-31, or an age such as 30d", f.GetField(), f.GetValue())
	case op == pb.Filter_OPERATOR_NOT_EQUAL && length != time.Second, op == pb.Filter_OPERATOR_EQUAL && length == time.Millisecond:
		return nil, fmt.Errorf("%s: the time %q can be compared only with the operators < (earlier) and > (later)", f.GetField(), f.GetValue())
	}
	ms := func(op pb.Filter_Operator, t time.Time) *pb.Filter {
		return &pb.Filter{Field: f.GetField(), Operator: op, Value: strconv.FormatInt(t.UnixMilli(), 10)}
	}
	switch next := at.Add(length); op {
	case pb.Filter_OPERATOR_EQUAL:
		return []*pb.Filter{ms(pb.Filter_OPERATOR_GREATER_OR_EQUAL, at), ms(pb.Filter_OPERATOR_LESS, next)}, nil
	case pb.Filter_OPERATOR_GREATER:
		return []*pb.Filter{ms(pb.Filter_OPERATOR_GREATER_OR_EQUAL, next)}, nil
	case pb.Filter_OPERATOR_LESS_OR_EQUAL:
		return []*pb.Filter{ms(pb.Filter_OPERATOR_LESS, next)}, nil
	default:
		return []*pb.Filter{ms(op, at)}, nil
	}
}
