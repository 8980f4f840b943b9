package metricscmd

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// choose returns the metrics that match names, or all if there are no names. A name without a match is an error, unless
// a label filter may have excluded its metric.
func choose(metrics []*pb.Metric, names []string, filtered bool) ([]*pb.Metric, error) {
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
			return nil, unknown(metrics, name)
		}
	}
	return slices.DeleteFunc(slices.Clone(metrics), func(m *pb.Metric) bool { return !chosen[m] }), nil
}

// isNamed reports whether name, which may have wildcards, is the name of m: by itself,
// as it is printed with the type in front, or as that of a line of a histogram.
func isNamed(m *pb.Metric, name string) bool {
	name = strings.TrimPrefix(name, typeName(m.GetType())+".")
	if ok, err := path.Match(name, m.GetName()); ok && err == nil {
		return true
	}
	return m.GetHistogram() != nil && slices.ContainsFunc(values(m), func(l line) bool { return l.name == name })
}

func unknown(metrics []*pb.Metric, name string) error {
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

// completeNames completes the names of metrics.
func completeNames(f *command.Factory) cobra.CompletionFunc {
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
