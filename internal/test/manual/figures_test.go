package manual

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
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

// isPartOf reports whether r equals other, except that it may lack columns.
func (r row) isPartOf(other row) bool {
	merged := maps.Clone(other)
	maps.Copy(merged, r)
	return maps.Equal(merged, other)
}

// findHighestRatio returns the largest figure of the form "1.5 ×", or 0.
func (r row) findHighestRatio() (highest float64) {
	for _, cell := range r {
		if number, ok := strings.CutSuffix(cell, " ×"); ok {
			ratio, _ := strconv.ParseFloat(number, 64)
			highest = max(highest, ratio)
		}
	}
	return highest
}

func TestReadmeFiguresEqualTheirTable(t *testing.T) {
	_, section, _ := strings.Cut(readFile(t, top+"README.md"), "\n## Speed")
	section, _, _ = strings.Cut(section, "\n## ")
	quoted, measured := readRows(section), readRows(readFile(t, top+"docs/reference/performance.md"))
	worst := measured[0]
	for _, r := range measured {
		if r.findHighestRatio() > worst.findHighestRatio() {
			worst = r
		}
	}
	for _, r := range quoted {
		if !slices.ContainsFunc(measured, r.isPartOf) {
			t.Errorf("the README has %q, but the page on performance does not", r)
		}
	}
	for why, r := range map[string]row{"comes first": measured[0], "is furthest behind": worst} {
		if !slices.ContainsFunc(quoted, func(q row) bool { return q.isPartOf(r) }) {
			t.Errorf("the README lacks the row that %s: %q", why, r)
		}
	}
}
