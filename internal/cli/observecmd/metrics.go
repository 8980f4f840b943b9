package observecmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// NewMetrics returns the command "metrics".
func NewMetrics(f *command.Factory) *cobra.Command {
	return command.NewGroup("metrics", "Print and reset metrics",
		"Each node has its own counters, gauges and histograms. The metrics have the same names as in VerneMQ.",
		"  mqadmin metrics show",
		newMetricsShow(f), newMetricsReset(f))
}

type metricOptions struct {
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

func newMetricsShow(f *command.Factory) *cobra.Command {
	o := metricOptions{labels: map[string]*string{}}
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
		ValidArgsFunction: completeMetricNames(f),
		PreRun:            func(*cobra.Command, []string) { f.AllNodes = f.AllNodes && !o.sum }, // a sum already covers all nodes
		RunE: func(cmd *cobra.Command, words []string) error {
			o.names = words
			return showMetrics(cmd.Context(), f, o)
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

func showMetrics(ctx context.Context, f *command.Factory, o metricOptions) error {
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
	if resp.Metrics, err = chooseMetrics(resp.GetMetrics(), o.names, len(req.GetLabels()) > 0); err != nil {
		return err
	}
	return printMetrics(f, o, resp)
}

func printMetrics(f *command.Factory, o metricOptions, resp *pb.ShowMetricsResponse) error {
	switch format := f.OutputFormat(); {
	case format == output.Human:
		return printMetricLines(f.Lines, o, resp.GetMetrics())
	case f.HTTP && !f.All: // one text with all lines
		var text strings.Builder
		_ = printMetricLines(func(write func(io.Writer)) error { write(&text); return nil }, o, resp.GetMetrics())
		return f.Done(strings.TrimSpace(text.String()))
	case format == prometheus:
		return prometheusText(f.IO.Out, resp)
	default:
		return printMetricTable(f, o, resp.GetMetrics())
	}
}

// metricLine is one printed value; a histogram makes several.
type metricLine struct {
	name  string
	value string
}

func listMetricLines(m *pb.Metric) []metricLine {
	if m.GetHistogram() == nil {
		return []metricLine{{m.GetName(), strconv.FormatInt(m.GetValue(), 10)}}
	}
	var out []metricLine
	for _, b := range m.GetHistogram().GetBuckets() {
		bound := "infinity"
		if b.Bound != nil {
			bound = strconv.FormatInt(b.GetBound(), 10)
		}
		out = append(out, metricLine{m.GetName() + "_bucket_" + bound, strconv.FormatUint(b.GetCount(), 10)})
	}
	return append(out,
		metricLine{m.GetName() + "_sum", strconv.FormatInt(m.GetHistogram().GetSum(), 10)},
		metricLine{m.GetName() + "_count", strconv.FormatUint(m.GetHistogram().GetCount(), 10)})
}

func nameMetricType(t pb.MetricType) string {
	return strings.ToLower(strings.TrimPrefix(t.String(), "METRIC_TYPE_"))
}

// printMetricLines prints vmq-admin's form, which people grep.
func printMetricLines(print func(func(io.Writer)) error, o metricOptions, metrics []*pb.Metric) error {
	return print(func(w io.Writer) {
		for _, m := range metrics {
			if o.descriptions {
				fmt.Fprintf(w, "# %s\n", output.Escape(m.GetDescription()))
			}
			for _, l := range listMetricLines(m) {
				fmt.Fprintf(w, "%s.%s%s = %s\n", nameMetricType(m.GetType()), output.Escape(l.name), labelText(m.GetLabels()), l.value)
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

func printMetricTable(f *command.Factory, o metricOptions, metrics []*pb.Metric) error {
	columns := []string{"type", "name", "value"}
	if !o.aggregate {
		columns = append(columns, "labels")
	}
	if o.descriptions {
		columns = append(columns, "description")
	}
	t := f.Table(columns...)
	for _, m := range metrics {
		for _, l := range listMetricLines(m) {
			row := []any{nameMetricType(m.GetType()), l.name, json.Number(l.value)}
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

func newMetricsReset(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "reset",
		Short: "Set the counters to zero",
		Long: "Sets the counters of the connected node to zero. Gauges and Go runtime metrics are not affected.\n" +
			"Avoid this command if a monitoring system computes rates from the counters.",
		Example: "  mqadmin metrics reset",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return resetMetrics(cmd.Context(), f)
		},
	}
	command.MarkPerNode(cmd)
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func resetMetrics(ctx context.Context, f *command.Factory) error {
	return command.Do(ctx, f, "Done", pb.NewMetricsServiceClient, pb.MetricsServiceClient.ResetMetrics, &pb.ResetMetricsRequest{})
}

// showSum prints the sum, and then returns an error if a node is missing from it.
func showSum(ctx context.Context, f *command.Factory, o metricOptions, selection *pb.ShowMetricsRequest) error {
	req := &pb.SumMetricsRequest{Labels: selection.GetLabels(), Aggregate: selection.GetAggregate()}
	sum, err := command.Ask(ctx, f, pb.NewMetricsServiceClient, pb.MetricsServiceClient.SumMetrics, req)
	if err != nil {
		return err
	}
	if sum.Metrics, err = chooseMetrics(sum.GetMetrics(), o.names, len(req.GetLabels()) > 0); err != nil {
		return err
	}
	if err := printMetrics(f, o, &pb.ShowMetricsResponse{Metrics: sum.GetMetrics()}); err != nil {
		return err
	}
	return command.PartialFailures(sum.GetFailures())
}

// chooseMetrics returns the metrics that match names, or all if there are no names. A name without a match is an error, unless
// a label filter may have excluded its metric.
func chooseMetrics(metrics []*pb.Metric, names []string, filtered bool) ([]*pb.Metric, error) {
	if len(names) == 0 {
		return metrics, nil
	}
	chosen := map[*pb.Metric]bool{}
	for _, name := range names {
		found := filtered
		for _, m := range metrics {
			if isNamed(m, name) {
				chosen[m], found = true, true
			}
		}
		if !found {
			return nil, explainUnknownMetric(metrics, name)
		}
	}
	return slices.DeleteFunc(slices.Clone(metrics), func(m *pb.Metric) bool { return !chosen[m] }), nil
}

// isNamed reports whether name, which may have wildcards, is the name of m: by itself,
// as it is printed with the type in front, or as that of a line of a histogram.
func isNamed(m *pb.Metric, name string) bool {
	name = strings.TrimPrefix(name, nameMetricType(m.GetType())+".")
	if ok, err := path.Match(name, m.GetName()); ok && err == nil {
		return true
	}
	return m.GetHistogram() != nil && slices.ContainsFunc(listMetricLines(m), func(l metricLine) bool { return l.name == name })
}

func explainUnknownMetric(metrics []*pb.Metric, name string) error {
	e := &kv.Error{Message: fmt.Sprintf("there is no metric %q", name), Hint: "to list the metrics, run: mqadmin metrics show"}
	var known []string
	for _, m := range metrics {
		known = append(known, m.GetName())
	}
	if s := kv.Suggest(name, known); s != "" {
		e.Message += fmt.Sprintf(" (did you mean %q?)", s)
	}
	return e
}

// completeMetricNames completes the names of metrics.
func completeMetricNames(f *command.Factory) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		resp := command.Peek(cmd.Context(), f, pb.NewMetricsServiceClient, pb.MetricsServiceClient.ShowMetrics, &pb.ShowMetricsRequest{Aggregate: true})
		var names []string
		for _, m := range resp.GetMetrics() {
			if strings.HasPrefix(m.GetName(), typed) {
				names = append(names, m.GetName()+"\t"+m.GetDescription())
			}
		}
		return kv.Candidates(names), cobra.ShellCompDirectiveNoFileComp
	}
}
