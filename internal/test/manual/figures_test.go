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

// compareWithFlashMQ returns this broker's CPU time as a multiple of that of FlashMQ, or 0 if the row lacks one of them.
func (r row) compareWithFlashMQ() float64 {
	parse := func(cell string) (float64, error) {
		return strconv.ParseFloat(strings.NewReplacer(",", "", " µs", "").Replace(cell), 64)
	}
	own, errOwn := parse(r["CPU time"])
	other, errOther := parse(r[flashMQ])
	if errOwn != nil || errOther != nil {
		return 0
	}
	return own / other
}

const flashMQ = "FlashMQ 1.27"

// The README quotes the measured performance, including the workload in which this broker is furthest behind.
func TestReadmeFiguresEqualTheirTable(t *testing.T) {
	_, section, _ := strings.Cut(readFile(t, top+"README.md"), "\n## Speed")
	section, _, _ = strings.Cut(section, "\n## ")
	quoted, measured := readRows(strings.ReplaceAll(section, "**", "")), readRows(readFile(t, top+"docs/guides/sizing.md"))
	findRate := func(name, synced string) string {
		return findRow(t, measured, "Full load", name, "Synced", synced)["Messages/s"]
	}
	want := [][2]string{{findRate("This broker, QoS 2 jobs", "yes"), "Not measured"}}
	worst := measured[0]
	for _, r := range measured {
		if other, isQoS1 := strings.CutSuffix(r["Full load"], ", QoS 1"); isQoS1 && other != "This broker" {
			want = append(want, [2]string{findRate("This broker, QoS 1", "yes"), fmt.Sprintf("%s: %s", other, r["Messages/s"])})
		}
		if r.compareWithFlashMQ() > worst.compareWithFlashMQ() {
			worst = r
		}
	}
	for _, r := range []row{findRow(t, measured, "Workload", "Jobs of 1 KB, full load"), worst} {
		want = append(want, [2]string{r["CPU time"], flashMQ + ": " + r[flashMQ]})
	}
	var got [][2]string
	for _, r := range quoted {
		own, _, _ := strings.Cut(r["mqadmin"], " (")
		other, _, _ := strings.Cut(r["Other broker"], " (")
		got = append(got, [2]string{own, other})
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("-sizing.md +README.md:\n%s", d)
	}
}

func TestReadmeCodeFits80Columns(t *testing.T) {
	for _, s := range parsePage("README.md", readFile(t, top+"README.md")).code {
		if len(s.text) > 80 {
			t.Errorf("README.md:%d has %d columns", s.line, len(s.text))
		}
	}
}
