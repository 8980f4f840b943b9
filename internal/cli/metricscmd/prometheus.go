package metricscmd

import (
	"bufio"
	"io"
	"strconv"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// The text format of Prometheus escapes these in help texts and in values of labels.
var (
	escapeHelp  = strings.NewReplacer(`\`, `\\`, "\n", `\n`)
	escapeLabel = strings.NewReplacer(`\`, `\\`, "\n", `\n`, `"`, `\"`)
)

// prometheusText writes the metrics as the node's page /metrics has them: with the namespace in the
// names, and the node as the first label.
func prometheusText(out io.Writer, resp *pb.ShowMetricsResponse) error {
	w := bufio.NewWriter(out)
	line := func(words ...string) { _, _ = w.WriteString(strings.Join(words, " ") + "\n") } // Flush returns the error
	last := ""
	for _, m := range resp.GetMetrics() {
		name := resp.GetNamespace() + m.GetName()
		if name != last {
			line("# HELP", name, escapeHelp.Replace(m.GetDescription()))
			line("# TYPE", name, typeName(m.GetType()))
			last = name
		}
		all := []string{label("node", resp.GetNode())}
		for _, l := range m.GetLabels() {
			all = append(all, label(l.GetName(), l.GetValue()))
		}
		labels := strings.Join(all, ",")
		if m.GetType() != pb.MetricType_METRIC_TYPE_HISTOGRAM {
			line(name+"{"+labels+"}", strconv.FormatInt(m.GetValue(), 10))
			continue
		}
		h := m.GetHistogram()
		for _, b := range h.GetBuckets() {
			bound := "+Inf"
			if b.Bound != nil {
				bound = strconv.FormatInt(b.GetBound(), 10)
			}
			line(name+"_bucket{"+labels+","+label("le", bound)+"}", strconv.FormatUint(b.GetCount(), 10))
		}
		line(name+"_sum{"+labels+"}", strconv.FormatInt(h.GetSum(), 10))
		line(name+"_count{"+labels+"}", strconv.FormatUint(h.GetCount(), 10))
	}
	return w.Flush()
}

func label(name, value string) string { return name + `="` + escapeLabel.Replace(value) + `"` }
