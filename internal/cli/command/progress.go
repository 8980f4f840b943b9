package command

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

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
