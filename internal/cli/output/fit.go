package output

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

const (
	// narrowest is the minimum width of a wrapped column, so that names and times stay on one line.
	narrowest = 24
	// longestWord is the width up to which an id or a key stays on one line at the expense of minor columns.
	longestWord = 44
)

// Fit makes a box no wider than a terminal. It breaks long cells, and omits columns if that is not enough. With 0 the box
// may have any width.
func (t *Table) Fit(columns int) { t.room = columns }

// OmitFirst names the columns that Fit omits first, the least important first. Columns without any value precede
// them, and the others follow from the right.
func (t *Table) OmitFirst(columns ...string) { t.minor = columns }

// OmitOnlyMinor limits Fit to the empty columns and those of OmitFirst. If the box is still too wide, each row becomes a paragraph.
func (t *Table) OmitOnlyMinor() { cmp.Or(t.whole, t).omitsOnlyMinor = true }

// KeepColumns forbids Fit to omit a column. If the box is too wide, each row becomes a paragraph with a line per column.
func (t *Table) KeepColumns() {
	if t.keepsColumns = true; t.whole != nil {
		t.whole.KeepColumns()
	}
}

func (c column) fullWidth() int { return c.width }

// readableWidth is the least width at which the words of a column stay whole.
func (c column) readableWidth() int { return max(c.leastWidth(), min(c.word, longestWord)) }

func (c column) leastWidth() int {
	if c.name == "id" { // it is only useful if it can be copied
		return c.width
	}
	return max(min(c.width, narrowest), width(c.name))
}

func (c column) isEmpty() bool { return c.word == 0 }

// hasRoom reports whether a box fits if each column has the width that measure returns.
func (t *Table) hasRoom(columns []column, measure func(column) int) bool {
	return t.room == 0 || measureBox(columns, measure) <= t.room
}

func measureBox(columns []column, measure func(column) int) int {
	total := len("|")
	for _, c := range columns {
		total += measure(c) + len("|  ")
	}
	return total
}

// chooseOmitted returns the names of the columns for which the terminal has no room. The first column stays, unless
// OmitFirst has named it. The essential ones always stay.
func (t *Table) chooseOmitted(columns []column) (omitted []string) {
	if t.keepsColumns {
		return nil
	}
	var empty, fromRight []string
	for _, c := range slices.Backward(columns[1:]) {
		fromRight = append(fromRight, c.name)
		if c.isEmpty() {
			empty = append(empty, c.name)
		}
	}
	omit := func(names []string, measure func(column) int) {
		for _, name := range names {
			shown := without(columns, omitted)
			canGo := len(shown) > 1 && slices.ContainsFunc(shown, func(c column) bool { return c.name == name && !c.isEssential() })
			if canGo && !t.hasRoom(shown, measure) {
				omitted = append(omitted, name)
			}
		}
	}
	omit(slices.Concat(empty, t.minor), column.readableWidth)
	if len(t.human) > 1 && !t.omitsOnlyMinor { // a single row reads well as a paragraph
		omit(fromRight, column.leastWidth)
	}
	for _, name := range slices.Backward(slices.Clone(omitted)) { // a wide column may have left room for narrow ones
		rest := slices.DeleteFunc(slices.Clone(omitted), func(n string) bool { return n == name })
		if !slices.Contains(empty, name) && t.hasRoom(without(columns, rest), column.readableWidth) {
			omitted = rest
		}
	}
	return omitted
}

func without(columns []column, names []string) []column {
	return slices.DeleteFunc(slices.Clone(columns), func(c column) bool { return slices.Contains(names, c.name) })
}

// narrowColumns breaks the cells of the widest columns until the box fits.
func (t *Table) narrowColumns(columns []column) {
	if t.hasRoom(columns, column.fullWidth) {
		return
	}
	for i := range columns {
		columns[i].width = min(columns[i].width, t.room)
	}
	for _, floor := range []func(column) int{column.readableWidth, column.leastWidth} {
		for !t.hasRoom(columns, column.fullWidth) {
			var widest *column
			for i, c := range columns {
				if c.width > floor(c) && (widest == nil || c.width > widest.width) {
					widest = &columns[i]
				}
			}
			if widest == nil {
				break
			}
			widest.width--
		}
	}
	for _, c := range columns {
		for n, cell := range c.cells {
			c.cells[n] = wrapCell(cell, c.width)
		}
	}
}

// wrapCell breaks a text into lines of the given width, between words where that is possible.
func wrapCell(s string, room int) string {
	if width(s) <= room {
		return s
	}
	var b strings.Builder
	used := 0
	for _, r := range Fill("", s, "", room) {
		switch w := width(string(r)); {
		case r == '\n':
			used = 0
		case used+w > room:
			b.WriteByte('\n')
			used = w
		default:
			used += w
		}
		b.WriteRune(r)
	}
	return b.String()
}

// writeParagraphs writes a line for each cell, and an empty line between rows.
func (t *Table) writeParagraphs(columns []column) {
	labels := 0
	for _, c := range columns {
		labels = max(labels, width(c.name)+len("  "))
	}
	indent := strings.Repeat(" ", labels)
	for n := range t.human {
		if n > 0 {
			fmt.Fprintln(t.w)
		}
		for _, c := range columns {
			value := strings.ReplaceAll(wrapCell(c.cells[n], max(t.room-labels, 2)), "\n", "\n"+indent)
			fmt.Fprintln(t.w, strings.TrimRight(t.header+c.name+t.footer+indent[width(c.name):]+value, " "))
		}
	}
}

// noteOmitted names the omitted columns in the order of the table.
func (t *Table) noteOmitted(omitted []string) {
	if len(omitted) == 0 {
		return
	}
	names := slices.DeleteFunc(slices.Clone(t.columns), func(name string) bool { return !slices.Contains(omitted, name) })
	fmt.Fprintln(t.w, WrapMessage("No room for "+strings.Join(names, ", ")+"; add --wide to see everything.", t.room))
}

// Columns are recognized by their names, which are the same in all commands, so a new table needs no list of its own.

// isEssential reports whether a narrow terminal has to keep the column.
func (c column) isEssential() bool { return !c.isEmpty() && (c.isIdentifier() || c.reportsTrouble()) }

// isIdentifier reports whether other commands take the column's values as arguments.
func (c column) isIdentifier() bool {
	return slices.Contains([]string{"id", "name", "client_id", "group"}, strings.ToLower(c.name))
}

func (c column) reportsTrouble() bool {
	var harmless []string
	switch strings.ToLower(c.name) {
	case "state", "status", "copy":
		harmless = []string{"ready", "running", "current", "waiting"}
	case "dead", "dead_letters", "dropped", "dropped_messages", "buffer dropped msgs", "refused", "retrying", "unconfirmed", "held", "spooled":
		harmless = []string{"0"}
	case "has expired":
		harmless = []string{"false"}
	case "error", "last error", "reason", "reasons", "missing subscriptions":
	default:
		return false
	}
	return slices.ContainsFunc(c.cells, func(cell string) bool { return cell != "" && !slices.Contains(harmless, cell) })
}
