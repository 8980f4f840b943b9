package list

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// Selection has the arguments of a command that changes the matching rows.
type Selection struct {
	Options
	// Name is the bare word, if there is one.
	Name string
}

// BindFilters lets a command take filters on the given columns, without flags for the columns.
func (o *Selection) BindFilters(cmd *cobra.Command, columns []Column) {
	o.columns = columns
	fields := make([]string, len(columns))
	for i, c := range columns {
		fields[i] = c[0]
	}
	kv.BindFilters(cmd, fields)
}

// Parse sets Name and Filters from arguments such as user=ann. It rejects an empty value, which usually comes from an
// unset shell variable and might match every row.
func (o *Selection) Parse(cmd *cobra.Command, words []string) (err error) {
	if o.Name, words, err = o.cutName(words); err != nil {
		return err
	}
	for _, w := range words {
		name, value, err := o.splitFilter(cmd, w)
		if err != nil {
			return err
		}
		if value != "=" && parseFilter(name, value).GetValue() == "" {
			return &kv.Error{Message: fmt.Sprintf("the filter %s has no value", w), Hint: "to match an empty field, write " + name + "=="}
		}
		if value == "=" { // the broker refuses an empty value too
			value = "~^$"
		}
		if err := (&columnFlag{name, &o.Options}).Set(value); err != nil {
			return &kv.Error{Message: err.Error()}
		}
	}
	return nil
}

// IsSweeping reports whether the selection consists of patterns such as ^ or .+, which exclude next to nothing.
func (o *Selection) IsSweeping() bool {
	return o.Name == "" && o.Filters != nil && !slices.ContainsFunc(o.Filters, func(f *pb.Filter) bool {
		pattern, err := regexp.Compile(f.GetValue())
		return f.GetOperator() != pb.Filter_OPERATOR_MATCH || err != nil || !pattern.MatchString("q") || !pattern.MatchString("Z-7")
	})
}

// explainAge returns a warning for a filter such as offline_since>30d, which reads like the opposite of what it selects.
func explainAge(f *pb.Filter) []string {
	age, _ := human.ParseDuration(f.GetValue())
	if op := f.GetOperator(); age <= 0 || op != pb.Filter_OPERATOR_GREATER && op != pb.Filter_OPERATOR_GREATER_OR_EQUAL {
		return nil
	}
	return []string{fmt.Sprintf("%[1]s>%[2]s selects times less than %[3]s ago; for older ones write '%[1]s<%[2]s', "+
		"and to avoid this warning write '%[1]s>-%[2]s'",
		f.GetField(), f.GetValue(), command.DescribeAge(age))}
}

// PrintWarnings warns about the filters that are easily misread.
func (o *Options) PrintWarnings(f *command.Factory) {
	for _, w := range o.warnings {
		f.Note("warning: %s", w)
	}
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

// isUnixMillis reports whether a filter has a number as the lists print it. Where vmq-admin does not define that, the number must
// be too large for seconds.
func isUnixMillis(f *pb.Filter) bool {
	const firstMillis = 1e11 // in the year 1973
	n, err := strconv.ParseInt(f.GetValue(), 10, 64)
	isOfVerneMQ := f.GetField() == "queue_started_at" || f.GetField() == "session_started_at"
	return err == nil && (isOfVerneMQ || n == 0 || n >= firstMillis)
}

// timeFilters converts a filter on a time to Unix milliseconds. Equality matches the entire second or day.
func timeFilters(f *pb.Filter, now time.Time) ([]*pb.Filter, error) {
	op := f.GetOperator()
	if isUnixMillis(f) || op == pb.Filter_OPERATOR_MATCH || op == pb.Filter_OPERATOR_NOT_MATCH {
		return []*pb.Filter{f}, nil
	}
	m, err := human.ParseMoment(strings.TrimPrefix(f.GetValue(), "-"))
	at, length := m.Before(now), cmp.Or(m.Length, time.Millisecond)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", f.GetField(), err)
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

// filterWords takes words for filters: client-id=X is --client_id=X.
func (o *Options) filterWords(cmd *cobra.Command, words []string) error {
	name, words, err := o.cutName(words)
	if err != nil {
		return err
	}
	if name != "" {
		words = append(words, o.nameField()+"=="+name)
	}
	for _, w := range words {
		name, value, err := o.splitFilter(cmd, w)
		if err != nil {
			return err
		}
		if err := cmd.Flags().Set(name, value); err != nil {
			return &kv.Error{Message: err.Error()}
		}
	}
	return nil
}

// cutName separates the first bare word from the filters.
func (o *Options) cutName(words []string) (name string, filters []string, err error) {
	i := slices.IndexFunc(words, func(w string) bool { return !strings.ContainsAny(w, "=!<>") })
	if i < 0 {
		return "", words, nil
	}
	switch name = words[i]; {
	case name == "":
		return "", nil, &kv.Error{Message: o.nameField() + " has an empty value"}
	case o.has(strings.ReplaceAll(name, "-", "_")):
		return "", nil, &kv.Error{Message: fmt.Sprintf("%q is a field, but has no value", name), Hint: "write " + name + "=VALUE, or " + o.nameField() + "=" + name}
	}
	return name, slices.Concat(words[:i], words[i+1:]), nil
}

// splitFilter returns the field of a filter, and its value with the operator.
func (o *Options) splitFilter(cmd *cobra.Command, word string) (name, value string, err error) {
	at := strings.IndexAny(word, "=!<>")
	if at < 0 {
		return "", "", &kv.Error{
			Message: fmt.Sprintf("unexpected argument %q", word),
			Hint:    "filters are written field=value, such as " + o.nameField() + "=" + word,
		}
	}
	if name = strings.ReplaceAll(word[:at], "-", "_"); !o.has(name) {
		return "", "", o.unknownField(cmd, word[:at])
	}
	return name, strings.TrimPrefix(word[at:], "="), nil
}

// nameField returns the field that a bare word selects by.
func (o *Options) nameField() string {
	for _, name := range []string{o.NameField, "client_id", "topic"} {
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
