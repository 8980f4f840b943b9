package command

import (
	"fmt"
	"io"
	"slices"
	"strings"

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

// Text prints a text of several lines as the result.
func (f *Factory) Text(lines ...string) error {
	if f.OutputFormat() != output.Human {
		return f.Done(strings.Join(lines, "\n"))
	}
	return f.Lines(func(w io.Writer) {
		for _, l := range lines {
			fmt.Fprintln(w, output.Escape(l))
		}
	})
}

// Colours of the output.
const (
	red    = "\x1b[1;31m"
	yellow = "\x1b[33m"
	cyan   = "\x1b[36m"
	plain  = "\x1b[0m"
)

// Colours are the values of --color.
func Colours() []string { return []string{"auto", "always", "never"} }

// colour reports whether to use color on a stream. --color has priority, then the environment, then whether the stream
// is a terminal.
func (f *Factory) colour(tty bool) bool {
	switch f.Color {
	case "always":
		return true
	case "never":
		return false
	}
	if f.Getenv == nil || f.Getenv("NO_COLOR") != "" {
		return false
	}
	for _, force := range []string{"CLICOLOR_FORCE", "FORCE_COLOR"} {
		if v := f.Getenv(force); v != "" && v != "0" {
			return true
		}
	}
	return tty && f.Getenv("TERM") != "dumb"
}

// Highlight colours a part of the result as a warning or as an error, if colours are in use.
func (f *Factory) Highlight(text string, isError bool) string {
	switch {
	case !f.colour(f.IO.OutTTY):
		return text
	case isError:
		return red + text + plain
	}
	return yellow + text + plain
}

// Bar is one part of a long operation and how much of it is done.
type Bar struct {
	Name        string
	Done, Total int64
}

// Progress shows the progress of an operation on stderr: with bars on a terminal, otherwise with a
// line for each change.
type Progress struct {
	f     *Factory
	last  string
	bars  []Bar // that are on the screen, from top to bottom
	drawn string
}

// Progress begins a report; Close ends it.
func (f *Factory) Progress() *Progress { return &Progress{f: f} }

// Report shows the present step. line describes all of it. A terminal shows bars instead.
func (p *Progress) Report(line string, bars ...Bar) {
	if p.f.IsAPIFormat() { // scripts read the error object from stderr
		return
	}
	if len(bars) > 0 && p.f.IO.ErrTTY {
		p.draw(bars)
		return
	}
	if line != p.last {
		p.Close()
		p.f.Note("%s", line)
		p.last = line
	}
}

// barWidth is how many characters stand between the ends of a bar.
const barWidth = 40

// draw writes all bars over those that are on the screen.
func (p *Progress) draw(bars []Bar) {
	up := ""
	if n := len(p.bars); n > 0 {
		up = fmt.Sprintf("\x1b[%dA", n)
	}
	for _, b := range bars {
		i := slices.IndexFunc(p.bars, func(o Bar) bool { return o.Name == b.Name })
		if i < 0 {
			p.bars = append(p.bars, b)
			continue
		}
		p.bars[i] = b
	}
	longest := 0
	for _, b := range p.bars {
		longest = max(longest, len(b.Name))
	}
	var text strings.Builder
	for _, b := range p.bars {
		full := 0
		if b.Total > 0 {
			full = int(min(b.Done, b.Total) * barWidth / b.Total)
		}
		fmt.Fprintf(&text, "%-*s [%s%s] %d/%d\x1b[K\n", longest, b.Name, strings.Repeat("=", full), strings.Repeat("-", barWidth-full), b.Done, b.Total)
	}
	if text.String() != p.drawn {
		p.drawn = text.String()
		_, _ = io.WriteString(p.f.IO.Err, up+p.drawn) // there is no other place for the error
	}
}

// Close ends the report and leaves its bars on the screen; the result may be printed then.
func (p *Progress) Close() { p.bars, p.drawn = nil, "" }
