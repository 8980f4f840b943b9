package command

import (
	"io"

	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// IsForTerminal reports whether a person reads the result on a terminal. Only then may its form differ from the one
// that scripts rely on.
func (f *Factory) IsForTerminal() bool {
	return f.IO.OutTTY && f.IsForPeople()
}

// IsForPeople reports whether the result has the format for people, on a terminal or in a pipe.
func (f *Factory) IsForPeople() bool { return f.OutputFormat() == output.Human && !f.NoHeaders }

// Room returns the width that the lines of the result may have, or 0 for any width.
func (f *Factory) Room() int { return f.IO.Room(f.IsForTerminal()) }

// Room returns the width of the terminal if a stream is one, and otherwise 0.
func (s IO) Room(isTerminal bool) int {
	if !isTerminal {
		return 0
	}
	columns, _ := s.size()
	return max(columns, 0)
}

// wrapRemark fits a message for stderr to the terminal.
func (f *Factory) wrapRemark(text string) string {
	return output.WrapMessage(text, f.IO.Room(f.IO.ErrTTY))
}

// writeFitted fits the text and the tables that write produces to the terminal.
func (f *Factory) writeFitted(w io.Writer, write func(io.Writer)) {
	screen := &output.Screen{Room: f.Room(), KeepsColumns: f.Wide}
	if screen.Room == 0 {
		write(w)
		return
	}
	write(screen)
	_, _ = io.WriteString(w, output.Wrap(screen.String(), screen.Room)) // the caller's buffer reports the error
}
