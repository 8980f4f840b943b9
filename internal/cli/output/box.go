package output

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/olekukonko/tablewriter"
	"github.com/olekukonko/tablewriter/pkg/twwidth"
	"github.com/olekukonko/tablewriter/renderer"
	"github.com/olekukonko/tablewriter/tw"
)

// column is a displayed column: its name and cells.
type column struct {
	name  string
	cells []string
	width int
}

// box draws VerneMQ's table: +---+ borders, cells left aligned with a blank on
// either side.
func (t *Table) box() error {
	if len(t.human) == 0 {
		return nil
	}
	columns := t.visible()
	fit(columns, t.room)
	table := tablewriter.NewTable(
		t.w,
		tablewriter.WithRenderer(renderer.NewBlueprint(tw.Rendition{Symbols: tw.NewSymbols(tw.StyleASCII)})),
		tablewriter.WithHeaderAutoFormat(tw.Off),
		tablewriter.WithHeaderAutoWrap(tw.WrapNone),
		tablewriter.WithRowAutoWrap(tw.WrapNone),
		tablewriter.WithHeaderAlignment(tw.AlignLeft),
		tablewriter.WithRowAlignment(tw.AlignLeft),
		tablewriter.WithTrimSpace(tw.Off),
	)
	header, rows := make([]string, len(columns)), make([][]string, len(t.human))
	for i, c := range columns {
		if t.widths != nil { // as wide as in former boxes
			c.width = max(c.width, t.widths[c.name])
			t.widths[c.name] = c.width
		}
		header[i] = t.header + c.name + t.footer + strings.Repeat(" ", max(c.width-width(c.name), 0))
		for n, cell := range c.cells {
			rows[n] = append(rows[n], cell)
		}
	}
	table.Header(header)
	if err := errors.Join(table.Bulk(rows), table.Render()); err != nil {
		return fmt.Errorf("drawing table: %w", err)
	}
	return nil
}

// width is how many columns of a terminal a text takes.
func width(s string) int { return twwidth.Width(s) }

func (t *Table) visible() []column {
	var out []column
	for i, name := range t.columns {
		if slices.Contains(t.hidden, name) {
			continue
		}
		c := column{name: name, width: width(name)}
		for _, row := range t.human {
			c.cells = append(c.cells, row[i])
			c.width = max(c.width, width(row[i]))
		}
		out = append(out, c)
	}
	return out
}

// narrowest is the minimum width of a wrapped column, so that names and times stay on one line.
const narrowest = 24

// fit makes the widest columns narrower until the box has room, as far as that goes.
func fit(columns []column, room int) {
	excess := 1 - room
	for _, c := range columns {
		excess += c.width + len("|  ")
	}
	if room == 0 || excess <= 0 {
		return
	}
	target := make([]int, len(columns))
	for i, c := range columns {
		target[i] = c.width
	}
	for ; excess > 0; excess-- {
		widest := 0
		for i := range target {
			if target[i] > target[widest] {
				widest = i
			}
		}
		if target[widest] <= narrowest {
			return // too many columns: broken cells would not help
		}
		target[widest]--
	}
	for i := range columns {
		if c := &columns[i]; target[i] < c.width {
			c.width = target[i]
			for n := range c.cells {
				c.cells[n] = wrapCell(c.cells[n], c.width)
			}
		}
	}
}

// wrapCell breaks a text into lines of the given width.
func wrapCell(s string, room int) string {
	var b strings.Builder
	used := 0
	for _, r := range s {
		w := width(string(r))
		if used += w; used > room {
			b.WriteByte('\n')
			used = w
		}
		b.WriteRune(r)
	}
	return b.String()
}
