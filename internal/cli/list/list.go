// Package list implements column flags, filters and paging for the commands that list rows. Each command supplies its
// columns and a function that fetches one page.
package list

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// SortColumnsEnv is the environment variable that sorts the columns by name, as VerneMQ does on Erlang/OTP 25 and older.
const SortColumnsEnv = "MQADMIN_SORT_COLUMNS"

// Grammar explains columns and filters in the help of a command.
const Grammar = "To show a field as a column, give the field name as a flag without a value, such as --topic. To\n" +
	"filter the rows, compare a field with a value. If you give several comparisons, a row is shown only\n" +
	"if it matches all of them.\n\n" +
	"  field=value      equal; write field==value if the value starts with an operator\n" +
	"  field=~regexp    contains a match of the regular expression (RE2); !~ means no match\n" +
	"  'field!=value'   not equal; >, >=, < and <= also work and need quotes in a shell\n"

// Times explains fields with a time in the help of a command.
const Times = "When you filter rows by time, write the time as a timestamp (2027-01-31T23:59:59Z), as a date in UTC\n" +
	"(2027-01-31), or as an age (12h or 30d). An age is converted to a time in the past, so '<30d' means\n" +
	"\"earlier than 30 days ago\". In JSON and CSV output, times are in Unix milliseconds."

// Column is one field of a row, its name and usage, in the order in which columns are printed.
type Column [2]string

// Columns returns those of a list with rows of type R: the fields whose option column has their
// usage, in the order of the .proto file.
func Columns[R proto.Message]() []Column {
	var zero R
	var out []Column
	fields := zero.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if usage, _ := proto.GetExtension(fields.Get(i).Options(), pb.E_Column).(string); usage != "" {
			out = append(out, Column{string(fields.Get(i).Name()), usage})
		}
	}
	return out
}

// Options holds the flags of a list command.
type Options struct {
	// Fields are the columns to print, in their order.
	Fields  []string
	Filters []*pb.Filter
	OrderBy []*pb.Order
	// Complete has the fields whose values the broker can list: those that begin
	// with what was typed. It is set before Bind.
	Complete map[string]func(ctx context.Context, typed string) []string
	// NameField is the field that a bare word selects by. The default is client_id, topic or the first column. It is set before Bind.
	NameField string
	// ShownPayload is the number of characters to which the human format shortens the payloads of a default column. A payload that the
	// user has selected is printed whole.
	ShownPayload int
	// Nodes multiplies the limit, if it is above 1.
	Nodes int

	warnings []string
	chosen   []string // the columns that were asked for
	limit    uint32
	token    string
	all      bool
	orderBy  string
	cmd      *cobra.Command
	columns  []Column
	defaults []string
}

const defaultLimit = 100

// Bind adds the column, filter and paging flags to cmd. defaults are the columns to print if none is selected.
func (o *Options) Bind(cmd *cobra.Command, columns []Column, defaults []string) {
	o.columns, o.defaults = columns, defaults
	fs := cmd.Flags()
	for _, c := range columns {
		kv.Optional(fs.VarPF(&columnFlag{c[0], o}, c[0], kv.Shorthand(c[0]), c[1]), kv.Column)
		if c[0] != nodeColumn { // names of members are completed everywhere
			kv.CompleteFlag(cmd, c[0], o.values(c))
		}
	}
	o.bindPaging(cmd)
	cmd.Use += " [<" + o.nameField() + ">] [--<field>]... [<field>=<value> | <field>=~<regular expression>]..."
	cmd.DisableFlagsInUseLine = true
	cmd.Args = o.filterWords
	cmd.ValidArgsFunction = o.completeWord
}

// values completes the values of a field.
func (o *Options) values(c Column) cobra.CompletionFunc {
	search := o.Complete[c[0]]
	if search == nil {
		return cobra.FixedCompletions(words(c[1]), cobra.ShellCompDirectiveNoFileComp)
	}
	return func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		return kv.Candidates(search(cmd.Context(), typed)), cobra.ShellCompDirectiveNoFileComp
	}
}

// nodeColumn has the member that a row is of.
const nodeColumn = "node"

// words are the values that a usage text lists as {a|b}.
func words(usage string) []string {
	_, rest, _ := strings.Cut(usage, "{")
	list, _, ok := strings.Cut(rest, "}")
	if !ok {
		return nil
	}
	return strings.Split(list, "|")
}

// BindPaging adds the flags of a list with fixed columns to cmd.
func (o *Options) BindPaging(cmd *cobra.Command, columns []string) {
	o.defaults = columns
	for _, c := range columns {
		o.columns = append(o.columns, Column{c})
	}
	o.bindPaging(cmd)
}

func (o *Options) bindPaging(cmd *cobra.Command) {
	o.cmd = cmd
	fs := cmd.Flags()
	fs.Uint32Var(&o.limit, "limit", defaultLimit, "maximum number of rows")
	fs.BoolVar(&o.all, "no-limit", false, "print all rows")
	fs.BoolVar(&o.all, "all", false, "the same as --no-limit")
	fs.StringVar(&o.token, "page-token", "", "token for the next page, as printed at the end of the previous page")
	fs.StringVar(&o.orderBy, "order-by", "", "comma-separated fields to sort by; prefix a field with - for descending order")
	names := make([]string, 0, 2*len(o.columns))
	for _, c := range o.columns {
		names = append(names, c[0], "-"+c[0])
	}
	kv.CompleteFlag(cmd, "order-by", cobra.FixedCompletions(names, cobra.ShellCompDirectiveNoFileComp))
	kv.CompleteFlag(cmd, "page-token", cobra.NoFileCompletions)
}

// operators are the possible beginnings of a filter's value, the longer ones first.
var operators = []struct {
	prefix string
	op     pb.Filter_Operator
}{
	{"!~", pb.Filter_OPERATOR_NOT_MATCH},
	{"!=", pb.Filter_OPERATOR_NOT_EQUAL},
	{">=", pb.Filter_OPERATOR_GREATER_OR_EQUAL},
	{"<=", pb.Filter_OPERATOR_LESS_OR_EQUAL},
	{">", pb.Filter_OPERATOR_GREATER},
	{"<", pb.Filter_OPERATOR_LESS},
	{"~", pb.Filter_OPERATOR_MATCH},
	{"=", pb.Filter_OPERATOR_EQUAL},
}

// columnFlag has the values of one column's flag: none (show the column), or a value with an
// operator (filter).
type columnFlag struct {
	name string
	o    *Options
}

func (c *columnFlag) String() string { return "" }
func (c *columnFlag) Type() string   { return "" }
func (c *columnFlag) Set(s string) error {
	if s == kv.Column {
		if !slices.Contains(c.o.chosen, c.name) {
			c.o.chosen = append(c.o.chosen, c.name)
		}
		return nil
	}
	f := parseFilter(c.name, s)
	if command.IsTimeField(c.name) {
		c.o.warnings = append(c.o.warnings, explainAge(f)...)
		filters, err := timeFilters(f, time.Now())
		c.o.Filters = append(c.o.Filters, filters...)
		return err
	}
	c.o.Filters = append(c.o.Filters, f)
	return nil
}

// Check validates the flags and sets Fields and OrderBy. It can be called again for each round of --watch.
func (o *Options) Check() error {
	switch {
	case o.limit == 0:
		return command.Usage("--limit must be a positive number of rows")
	case o.all && o.cmd.Flags().Changed("limit"):
		return command.Usage("--no-limit (or --all) and --limit cannot be used together")
	}
	var sorted, known []string
	for _, c := range o.columns {
		known = append(known, c[0])
		if slices.Contains(o.chosen, c[0]) {
			sorted = append(sorted, c[0])
		}
	}
	if o.Fields, o.OrderBy = sorted, nil; sorted == nil {
		o.Fields = o.defaults
	}
	for field := range strings.SplitSeq(o.orderBy, ",") {
		if o.orderBy == "" {
			break
		}
		name, descending := strings.CutPrefix(strings.TrimSpace(field), "-")
		if name = strings.ReplaceAll(name, "-", "_"); !slices.Contains(known, name) {
			e := fmt.Sprintf("--order-by: there is no field %q", name)
			if s := kv.Suggest(name, known); s != "" {
				e += fmt.Sprintf(" (did you mean %q?)", s)
			}
			return command.Usage("%s", e)
		}
		o.OrderBy = append(o.OrderBy, &pb.Order{Field: name, Descending: descending})
	}
	return nil
}

// Limit is the value of --limit.
func (o *Options) Limit() uint32 { return o.limit }

// Page is the request of one call.
type Page struct {
	Limit uint32
	Token string
}

// Summary follows the rows of a page. The summary messages of the API implement it.
type Summary interface {
	GetShown() uint64
	GetTotal() uint64
	GetBefore() uint64
	GetNextPageToken() string
}

// Stream returns the next rows of a page. The last rows come with the summary.
type Stream[R proto.Message] func() ([]R, Summary, error)

// Receive adapts the return values of a streaming API call to a Stream.
func Receive[R proto.Message, S interface {
	comparable
	Summary
}, A interface {
	GetRows() []R
	GetSummary() S
}](stream interface{ Recv() (A, error) }, err error) (Stream[R], error) {
	if err != nil {
		return nil, err
	}
	return func() ([]R, Summary, error) {
		answer, err := stream.Recv()
		var none S
		if sum := answer.GetSummary(); sum != none {
			return answer.GetRows(), sum, err
		}
		return answer.GetRows(), nil, err
	}, nil
}

// Fetch begins a call for one page.
type Fetch[R proto.Message] func(context.Context, grpc.ClientConnInterface, Page) (Stream[R], error)

// partial and skipping are optional parts of a summary.
type (
	partial  interface{ GetFailures() []*pb.NodeFailure }
	skipping interface{ GetSkipped() uint64 }
	expiring interface{ GetExpired() uint64 }
)

// listSummary combines the summaries of all pages of a list.
type listSummary struct {
	first, shown, total, skipped, expired uint64
	next                                  string
	failures                              []*pb.NodeFailure
}

func (t *listSummary) add(s Summary) {
	if t.shown == 0 {
		t.first = s.GetBefore()
	}
	t.shown += s.GetShown()
	t.total, t.next = s.GetTotal(), s.GetNextPageToken()
	if p, ok := s.(skipping); ok {
		t.skipped += p.GetSkipped()
	}
	if p, ok := s.(expiring); ok {
		t.expired = max(t.expired, p.GetExpired()) // later pages do not count to the end
	}
	if p, ok := s.(partial); ok {
		t.failures = p.GetFailures()
	}
}

// Show prints rows as they arrive. If the broker returns fewer rows than requested, Show fetches further pages.
func Show[R proto.Message](ctx context.Context, f *command.Factory, o *Options, fetch Fetch[R]) error {
	if !f.IsAPIFormat() {
		o.PrintWarnings(f)
	}
	left := uint64(o.limit) * uint64(max(o.Nodes, 1))
	timeout := f.Context
	if o.all {
		left, timeout = math.MaxUint64, f.LongContext
	}
	ctx, cancel := timeout(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return err
	}
	var t *output.Table // begun with the first answer, so that an error leaves stdout empty
	fields := addStringForms[R](o.Fields, f.OutputFormat())
	if f.Getenv(SortColumnsEnv) == "1" {
		fields = slices.Sorted(slices.Values(fields))
	}
	cells, short := newCells[R](fields, f.OutputFormat()), o.newShortener(f, fields)
	ctx = short.limitPayloads(ctx)
	all := listSummary{next: o.token}
	for more := true; more; more = all.next != "" && left > 0 {
		next, err := fetch(ctx, conn, Page{uint32(min(left, math.MaxUint32)), all.next})
		if err != nil {
			return err
		}
		sum, err := each(next, func(row R) error {
			if t == nil {
				t = f.Table(fields...)
			}
			return t.Row(short.shorten(cells(row))...)
		})
		if err != nil {
			return err
		}
		all.add(sum)
		left -= min(left, sum.GetShown())
	}
	if t == nil {
		t = f.Table(fields...)
	}
	if len(o.chosen) > 0 {
		t.KeepColumns()
	}
	if err := t.Close(); err != nil {
		return err
	}
	short.report(f, fields)
	return all.report(f)
}

// each calls fn with the rows of one call.
func each[R proto.Message](next Stream[R], fn func(R) error) (Summary, error) {
	for {
		rows, sum, err := next()
		if errors.Is(err, io.EOF) {
			return nil, errors.New("the broker's response ended before the summary that completes the list")
		}
		if err != nil {
			return nil, err
		}
		for _, r := range rows {
			if err := fn(r); err != nil {
				return nil, err
			}
		}
		if sum != nil {
			return sum, nil
		}
	}
}

// report writes to stderr which part of the whole list the rows are.
func (t *listSummary) report(f *command.Factory) error {
	if !f.IsAPIFormat() { // the response has the same facts
		t.reportRange(f)
	}
	if t.skipped > 0 {
		f.Note("warning: %d sessions are missing because reading them timed out; increase --rowtimeout", t.skipped)
	}
	if t.expired > 0 {
		f.Note("%d expired messages are not shown; to delete them, run: %s retain delete-expired", t.expired, f.Name)
	}
	return cmp.Or(command.PartialFailures(t.failures), f.MarkShortened(t.next != ""))
}

func (t *listSummary) reportRange(f *command.Factory) {
	if t.first > 0 && t.shown > 0 {
		f.Note("showing %d-%d of %d", t.first+1, t.first+t.shown, t.total)
	} else {
		f.Note("showing %d of %d", t.shown, t.total)
	}
	if t.next != "" {
		f.Note("for the next page, add --page-token=%s", t.next)
	}
}

// addStringForms adds the column NAME_str after each column that has one. Many readers of JSON and YAML round large numbers.
func addStringForms[R proto.Message](fields []string, format output.Format) (out []string) {
	var zero R
	for _, name := range fields {
		out = append(out, name)
		hasStringForm := zero.ProtoReflect().Descriptor().Fields().ByName(protoreflect.Name(name+"_str")) != nil
		if hasStringForm && format.Structured() {
			out = append(out, name+"_str")
		}
	}
	return out
}

// newCells returns a func that takes the columns out of a row.
func newCells[R proto.Message](fields []string, format output.Format) func(R) []any {
	var zero R
	var fds []protoreflect.FieldDescriptor
	all := zero.ProtoReflect().Descriptor().Fields()
	for _, name := range fields {
		fds = append(fds, all.ByName(protoreflect.Name(name)))
	}
	return func(row R) []any {
		m := row.ProtoReflect()
		out := make([]any, len(fds))
		for i, fd := range fds {
			if m.Has(fd) {
				out[i] = m.Get(fd).Interface()
			}
			if ms, ok := out[i].(int64); ok && format == output.Human && command.IsTimeField(fields[i]) {
				out[i] = time.UnixMilli(ms)
			}
		}
		return out
	}
}
