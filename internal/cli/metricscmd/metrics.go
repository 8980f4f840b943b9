// Package metricscmd implements the commands that print and reset metrics.
package metricscmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// New returns the command "metrics".
func New(f *command.Factory) *cobra.Command {
	return command.NewGroup("metrics", "Print and reset metrics",
		"Each node has its own counters, gauges and histograms. The metrics have the same names as in VerneMQ.",
		"  mqadmin metrics show",
		newShow(f), newReset(f))
}

type showOptions struct {
	descriptions bool
	aggregate    bool
	sum          bool
	labels       map[string]*string
	more         []string // name=value
	names        []string // as they were typed
}

// prometheus is a format that only metrics have.
const prometheus output.Format = "prometheus"

// labelNames are the labels that have a flag of their own, as in vmq-admin.
func labelNames() []string { return []string{"mqtt_version", "reason_code", "return_code", "group"} }

func newShow(f *command.Factory) *cobra.Command {
	o := showOptions{labels: map[string]*string{}}
	cmd := &cobra.Command{
		Use:   "show [<name>]...",
		Short: "Print all metrics, or the named ones",
		Long: "Prints the metrics of the connected node as \"type.name = value\", sorted by name. You can use * as a\n" +
			"wildcard in a metric name. Put a name with a wildcard in quotes, so that the shell does not expand\n" +
			"it.\n\n" +
			"Series with the same name but different labels are added up, unless you set --aggregate=false. If\n" +
			"you give label values, the command shows only the series that have all of those values. With\n" +
			"--format prometheus, the command prints the same text as the /metrics endpoint and ignores\n" +
			"--aggregate.\n\n" +
			"Use --all-nodes to print the values of each node, or --sum to print the total of all nodes. If a node does\n" +
			"not respond, the command reports the name of the node and exits with code 3. Some gauges, such as\n" +
			"retain_messages, count data that is replicated to every node. With --sum, replicated data is counted\n" +
			"once for each node. In this command, -a means --aggregate, not --all-nodes.",
		Example: "  mqadmin metrics show\n" +
			"  mqadmin metrics show mqtt_publish_received mqtt_publish_sent\n" +
			"  mqadmin metrics show 'queue_message_*'\n" +
			"  mqadmin metrics show --sum mqtt_publish_received\n" +
			"  mqadmin metrics show -d\n" +
			"  mqadmin metrics show --aggregate=false --mqtt_version=5\n" +
			"  mqadmin metrics show --describe --label listener=tcp.default\n" +
			"  mqadmin metrics show --format prometheus",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: completeNames(f),
		PreRun:            func(*cobra.Command, []string) { f.AllNodes = f.AllNodes && !o.sum }, // a sum already covers all nodes
		RunE: func(cmd *cobra.Command, words []string) error {
			o.names = words
			return show(cmd.Context(), f, o)
		},
	}
	fs := cmd.Flags()
	fs.BoolVarP(&o.descriptions, "with-descriptions", "d", false, "print the description of each metric")
	fs.BoolVar(&o.descriptions, "describe", false, "the same as --with-descriptions")
	fs.BoolVarP(&o.aggregate, "aggregate", "a", true, "add up series that differ only in their labels")
	fs.BoolVar(&o.sum, "sum", false, "add up the values of all nodes")
	kv.Optional(fs.Lookup("aggregate"), "true")
	for _, l := range labelNames() {
		o.labels[l] = fs.String(l, "", "show only series that have this value for the label")
	}
	fs.StringArrayVar(&o.more, "label", nil, "show only series with this label, written as name=value; can be repeated")
	command.MoreFormats(cmd, string(prometheus))
	command.MarkPerNode(cmd)
	command.MarkReading(cmd)
	command.MarkHTTP(cmd, "aggregate", "describe", "group", "label", "mqtt_version", "reason_code", "return_code", "sum", "with-descriptions")
	return cmd
}

func show(ctx context.Context, f *command.Factory, o showOptions) error {
	format := f.OutputFormat()
	if format == prometheus && f.All {
		return command.Usage("--format prometheus works for one node at a time; use --node NAME, or scrape each node")
	}
	if o.sum && (f.All || f.Node != "" || format == prometheus) {
		return command.Usage("--sum cannot be used with --all-nodes, --node or --format prometheus")
	}
	req := &pb.ShowMetricsRequest{Aggregate: o.aggregate && format != prometheus}
	for _, name := range labelNames() {
		if v := *o.labels[name]; v != "" {
			req.Labels = append(req.Labels, &pb.Label{Name: name, Value: v})
		}
	}
	for _, l := range o.more {
		name, value, ok := strings.Cut(l, "=")
		if !ok || name == "" {
			return command.Usage("--label %s: expected name=value, such as listener=tcp.default", l)
		}
		req.Labels = append(req.Labels, &pb.Label{Name: name, Value: value})
	}
	if o.sum {
		return showSum(ctx, f, o, req)
	}
	resp, err := command.Ask(ctx, f, pb.NewMetricsServiceClient, pb.MetricsServiceClient.ShowMetrics, req)
	if err != nil {
		return err
	}
	if resp.Metrics, err = choose(resp.GetMetrics(), o.names, len(req.GetLabels()) > 0); err != nil {
		return err
	}
	return printMetrics(f, o, resp)
}

func printMetrics(f *command.Factory, o showOptions, resp *pb.ShowMetricsResponse) error {
	switch format := f.OutputFormat(); {
	case format == output.Human:
		return lines(f.Lines, o, resp.GetMetrics())
	case f.HTTP && !f.All: // one text with all lines
		var text strings.Builder
		_ = lines(func(write func(io.Writer)) error { write(&text); return nil }, o, resp.GetMetrics())
		return f.Done(strings.TrimSpace(text.String()))
	case format == prometheus:
		return prometheusText(f.IO.Out, resp)
	default:
		return table(f, o, resp.GetMetrics())
	}
}

// line is one printed value; a histogram makes several.
type line struct {
	name  string
	value string
}

func values(m *pb.Metric) []line {
	if m.GetHistogram() == nil {
		return []line{{m.GetName(), strconv.FormatInt(m.GetValue(), 10)}}
	}
	var out []line
	for _, b := range m.GetHistogram().GetBuckets() {
		bound := "infinity"
		if b.Bound != nil {
			bound = strconv.FormatInt(b.GetBound(), 10)
		}
		out = append(out, line{m.GetName() + "_bucket_" + bound, strconv.FormatUint(b.GetCount(), 10)})
	}
	return append(out,
		line{m.GetName() + "_sum", strconv.FormatInt(m.GetHistogram().GetSum(), 10)},
		line{m.GetName() + "_count", strconv.FormatUint(m.GetHistogram().GetCount(), 10)})
}

func typeName(t pb.MetricType) string {
	return strings.ToLower(strings.TrimPrefix(t.String(), "METRIC_TYPE_"))
}

// lines prints vmq-admin's form, which people grep.
func lines(print func(func(io.Writer)) error, o showOptions, metrics []*pb.Metric) error {
	return print(func(w io.Writer) {
		for _, m := range metrics {
			if o.descriptions {
				fmt.Fprintf(w, "# %s\n", output.Escape(m.GetDescription()))
			}
			for _, l := range values(m) {
				fmt.Fprintf(w, "%s.%s%s = %s\n", typeName(m.GetType()), output.Escape(l.name), labelText(m.GetLabels()), l.value)
			}
			if o.descriptions {
				fmt.Fprintln(w)
			}
		}
	})
}

func labelText(labels []*pb.Label) string {
	if len(labels) == 0 {
		return ""
	}
	parts := make([]string, len(labels))
	for i, l := range labels {
		parts[i] = fmt.Sprintf("%s=%q", output.Escape(l.GetName()), l.GetValue())
	}
	return "{" + strings.Join(parts, ",") + "}"
}

func table(f *command.Factory, o showOptions, metrics []*pb.Metric) error {
	columns := []string{"type", "name", "value"}
	if !o.aggregate {
		columns = append(columns, "labels")
	}
	if o.descriptions {
		columns = append(columns, "description")
	}
	t := f.Table(columns...)
	for _, m := range metrics {
		for _, l := range values(m) {
			row := []any{typeName(m.GetType()), l.name, json.Number(l.value)}
			if !o.aggregate {
				row = append(row, labelCell(f.OutputFormat(), m.GetLabels()))
			}
			if o.descriptions {
				row = append(row, m.GetDescription())
			}
			if err := t.Row(row...); err != nil {
				return err
			}
		}
	}
	return t.Close()
}

// labelCell is an object for machines and text in CSV.
func labelCell(format output.Format, labels []*pb.Label) any {
	if !format.Structured() {
		return labelText(labels)
	}
	m := map[string]string{}
	for _, l := range labels {
		m[l.GetName()] = l.GetValue()
	}
	return m
}

func newReset(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "reset",
		Short: "Set the counters to zero",
		Long: "Sets the counters of the connected node to zero. Gauges and Go runtime metrics are not affected.\n" +
			"Avoid this command if a monitoring system computes rates from the counters.",
		Example: "  mqadmin metrics reset",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return reset(cmd.Context(), f)
		},
	}
	command.MarkPerNode(cmd)
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func reset(ctx context.Context, f *command.Factory) error {
	return command.Do(ctx, f, "Done", pb.NewMetricsServiceClient, pb.MetricsServiceClient.ResetMetrics, &pb.ResetMetricsRequest{})
}
