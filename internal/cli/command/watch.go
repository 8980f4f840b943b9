package command

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// watch repeats a command until it is interrupted, which is its normal end. On a terminal each
// result replaces the previous one. Elsewhere they follow each other, with the separator of the
// format. Columns only grow, so values keep their place. Only a failure of the first round ends it,
// as a broker may be unreachable for a moment.
func (f *Factory) watch(ctx context.Context, once func() error) error {
	streams, s := f.IO, &screen{f: f, out: f.IO.Out}
	defer func() { f.IO, f.widths = streams, nil }()
	f.widths = output.Widths{}
	f.IO.Out = &s.result
	if s.redraws() && streams.ErrTTY { // notes would be drawn over
		f.IO.Err = &s.notes
	}
	tick := time.NewTicker(f.Watch)
	defer tick.Stop()
	for n := 0; ; n++ {
		err := once()
		if ctx.Err() != nil {
			return watchEnd(ctx)
		}
		ends := err != nil && (n == 0 || explain(err, f.Name).Code == ExitUsage)
		if err != nil && !ends {
			f.Report(explain(err, f.Name))
		}
		if e := s.show(err != nil); e != nil {
			return e
		}
		if ends {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return watchEnd(ctx)
		}
	}
}

// watchEnd returns nil after an interrupt, which is the normal way to end --watch, and an error after SIGTERM.
func watchEnd(ctx context.Context) error {
	if cause := context.Cause(ctx); interrupted(cause).Code != ExitInterrupted {
		return cause
	}
	return nil
}

// screen shows the results of a command that is repeated.
type screen struct {
	f   *Factory
	out io.Writer
	// result and notes are those of the present round; last is the result on the screen.
	result, notes bytes.Buffer
	last          []byte
	shown         int
}

// redraws reports whether a result replaces the one before.
func (s *screen) redraws() bool { return s.f.IO.OutTTY && s.f.OutputFormat() == output.Human }

// show writes the result of a round. After a failure without a result the last one stays on the
// screen, above the error.
func (s *screen) show(failed bool) error {
	defer s.result.Reset()
	defer s.notes.Reset()
	if s.redraws() {
		if failed && s.result.Len() == 0 && s.notes.Len() == 0 { // the error is reported elsewhere
			return nil
		}
		if s.result.Len() > 0 || !failed {
			s.last = bytes.Clone(s.result.Bytes())
		}
		return s.draw(string(s.last), s.notes.String())
	}
	if s.result.Len() == 0 {
		return nil
	}
	between := ""
	switch format := s.f.OutputFormat(); {
	case s.shown == 0:
	case format == output.YAML:
		between = "---\n"
	case format == output.Human || format == output.CSV:
		between = "\n"
	}
	s.shown++
	_, err := fmt.Fprintf(s.out, "%s%s", between, s.result.Bytes())
	return err
}

// Control sequences of terminals. Lines that are too long are cut, not wrapped, so
// that each result has its lines where the one before had them.
const (
	home      = "\x1b[H"
	clearLine = "\x1b[K"
	clearRest = "\x1b[J"
	wrapOff   = "\x1b[?7l"
	wrapOn    = "\x1b[?7h"
)

// draw replaces the screen: as many lines of the result as there is room for, and
// below them the notes.
func (s *screen) draw(result, notes string) error {
	if _, height := s.f.IO.size(); height > 0 {
		lines := strings.SplitAfter(result, "\n")
		room := height - strings.Count(notes, "\n") - 2 // one line for the cursor, and one for the number of hidden lines
		if left := len(lines) - 1 - room; room > 0 && left > 1 {
			result = strings.Join(lines[:room], "") + fmt.Sprintf("… %d more lines\n", left)
		}
	}
	text := strings.ReplaceAll(result+notes, "\n", clearLine+"\n")
	_, err := fmt.Fprint(s.out, home+wrapOff+text+wrapOn+clearRest)
	return err
}
