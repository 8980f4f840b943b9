package output

import (
	"errors"
	"fmt"
	"io"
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
	// word is the width of the longest word in the cells. It is measured only for a terminal.
	word int
}

// box draws VerneMQ's table: +---+ borders, cells left aligned with a blank on
// either side.
func (t *Table) box() error {
	if len(t.human) == 0 {
		return nil
	}
	all := t.visible()
	if len(all) == 0 {
		return nil
	}
	omitted := t.chooseOmitted(all)
	columns := without(all, omitted)
	if !t.hasRoom(columns, column.leastWidth) {
		t.writeParagraphs(all)
		return nil
	}
	t.narrowColumns(columns)
	if err := t.drawBox(columns); err != nil {
		return err
	}
	t.noteOmitted(omitted)
	return nil
}

func (t *Table) drawBox(columns []column) error {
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
			if t.room > 0 {
				c.word = max(c.word, measureLongestWord(row[i]))
			}
		}
		if t.widths != nil { // as wide as in former boxes
			c.width = max(c.width, t.widths[c.name])
			t.widths[c.name] = c.width
		}
		out = append(out, c)
	}
	return out
}

func measureLongestWord(text string) (longest int) {
	for word := range strings.FieldsSeq(text) {
		longest = max(longest, width(word))
	}
	return longest
}

// Section is one of several titled tables in the human format.
type Section struct {
	Title   string
	Columns []string
	Rows    [][]any
	// Hidden are columns that the box leaves out.
	Hidden []string
	// Minor are the columns that a narrow terminal omits first; see Table.OmitFirst.
	Minor []string
}

// WriteSections writes each section as a title and a table, with an empty line between sections.
// It ignores write errors, so w must be a buffer that reports them when it is flushed.
func WriteSections(w io.Writer, sections []Section, noHeaders bool) {
	format := Human
	if noHeaders {
		format = format.WithoutHeader()
	}
	for i, s := range sections {
		if i > 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintln(w, Escape(s.Title))
		if len(s.Rows) == 0 {
			fmt.Fprintln(w, "  none")
			continue
		}
		t := NewTable(w, format, s.Columns...)
		t.Hide(s.Hidden...)
		if screen, ok := w.(*Screen); ok {
			t.room, t.minor, t.keepsColumns = screen.Room, s.Minor, screen.KeepsColumns
		}
		for _, row := range s.Rows {
			_ = t.Row(row...) // rows for people are kept until Close
		}
		_ = t.Close()
	}
}
