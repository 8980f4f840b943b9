package manual

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// row has the cells of a table's row, by the titles of their columns.
type row map[string]string

func readRows(markdown string) (rows []row) {
	var titles []string
	for line := range strings.SplitSeq(markdown, "\n") {
		cells := strings.Split(strings.Trim(line, "| "), " | ")
		switch {
		case !strings.HasPrefix(line, "|"):
			titles = nil
		case titles == nil:
			titles = cells
		case len(cells) == len(titles): // the line below the titles has no spaces
			r := row{}
			for i, title := range titles {
				r[title] = cells[i]
			}
			rows = append(rows, r)
		}
	}
	return rows
}

// findRow returns the first row that has all these cells, given as titles and values in turn.
func findRow(t *testing.T, rows []row, titlesAndValues ...string) row {
	t.Helper()
	for _, r := range rows {
		hasAll := true
		for i := 0; i < len(titlesAndValues); i += 2 {
			hasAll = hasAll && r[titlesAndValues[i]] == titlesAndValues[i+1]
		}
		if hasAll {
			return r
		}
	}
	t.Fatalf("no row has %q", titlesAndValues)
	return nil
}

// divide returns the ratio of two cells with microseconds, or 0 if one of them is not such a time.
func divide(own, other string) float64 {
	parse := func(cell string) (float64, error) {
		return strconv.ParseFloat(strings.NewReplacer(",", "", " µs", "").Replace(cell), 64)
	}
	a, errOwn := parse(own)
	b, errOther := parse(other)
	if errOwn != nil || errOther != nil {
		return 0
	}
	return a / b
}

// The README's ratios follow from the measured performance. It also names the workload in which this broker is furthest behind.
func TestReadmeFiguresEqualTheirTable(t *testing.T) {
	const flashMQ, mosquitto, nats, rabbitMQ = "FlashMQ 1.27", "mosquitto 2.0", "nats-server 2.15.4", "RabbitMQ 4.2.5"
	_, section, _ := strings.Cut(readFile(t, top+"README.md"), "\n## Speed")
	section, _, _ = strings.Cut(section, "\n## ")
	quoted, measured := readRows(section), readRows(readFile(t, top+"docs/guides/sizing.md"))
	compareCluster := func(name, synced string) string {
		own, other := findRow(t, measured, "Full load", "This broker"), findRow(t, measured, "Full load", name, "Synced", synced)
		return fmt.Sprintf("%.2f ×", divide(own["CPU time"], other["CPU time"]))
	}
	jobs := findRow(t, measured, "Workload", "Jobs of 1 KB, full load")
	want := map[string]string{
		nats: compareCluster(nats, "no"), rabbitMQ: compareCluster(rabbitMQ, "yes"),
		mosquitto: findRow(t, measured, "Scenario", "pair 10→10")["Against "+mosquitto],
		flashMQ:   fmt.Sprintf("%.1f ×", divide(jobs["CPU time"], jobs[flashMQ])),
	}
	got := map[string]string{}
	for _, r := range quoted {
		got[r["Other broker"]] = r["Ratio"]
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("-sizing.md +README.md:\n%s", d)
	}
	worst := 0.0
	for _, r := range measured {
		worst = max(worst, divide(r["CPU time"], r[flashMQ]))
	}
	if text := fmt.Sprintf("by up to %.1f ×", worst); !strings.Contains(section, text) {
		t.Errorf("the README does not say that FlashMQ wins %s", text)
	}
}

func TestReadmeCodeFits80Columns(t *testing.T) {
	for _, s := range parsePage("README.md", readFile(t, top+"README.md")).code {
		if len(s.text) > 80 {
			t.Errorf("README.md:%d has %d columns", s.line, len(s.text))
		}
	}
}
