package output

import (
	"fmt"
	"io"
)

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
