package console

import (
	"html/template"
	"math"
	"strconv"
	"strings"
	"time"
)

// Charts are of the last hour, in steps as long as the pause between two samples.
const (
	chartSpan = time.Hour
	chartStep = 10 * time.Second
	steps     = int(chartSpan / chartStep)
)

// Units of the coordinates in a chart; the style sheet stretches it.
const (
	chartWidth  = 720
	chartHeight = 100
)

// line is one line of a chart: a value for each step, NaN where there is none.
type line struct {
	Name   string
	Values []float64
}

// Last is the latest value.
func (l line) Last() float64 {
	if len(l.Values) == 0 {
		return math.NaN()
	}
	return l.Values[len(l.Values)-1]
}

// chart is a chart of some lines with its title.
type chart struct {
	ID, Title string
	// Unit follows each number: /s, or nothing.
	Unit string
	// IsWide: it has room for two.
	IsWide bool
	Lines  []line
}

// Top is the value at the upper edge: a round number above all values.
func (c chart) Top() float64 {
	most := 0.0
	for _, l := range c.Lines {
		for _, v := range l.Values {
			if v > most { // NaN is not
				most = v
			}
		}
	}
	return roundUp(most)
}

// roundUp returns the next of 1, 1.5, 2, 3, 4, 5, 6, 8, 10, 15 and so on.
func roundUp(v float64) float64 {
	if v <= 1 {
		return 1
	}
	unit := math.Pow(10, math.Floor(math.Log10(v)))
	for _, f := range []float64{1, 1.5, 2, 3, 4, 5, 6, 8} {
		if v <= f*unit {
			return f * unit
		}
	}
	return 10 * unit
}

// SVG draws the lines, the first one over an area.
func (c chart) SVG() template.HTML {
	var b strings.Builder
	b.WriteString(`<svg viewBox="0 0 720 100" preserveAspectRatio="none" aria-hidden="true" focusable="false">`)
	for _, x := range []string{"180", "360", "540"} {
		b.WriteString(`<path class="grid" d="M` + x + ` 0V100"/>`)
	}
	b.WriteString(`<path class="grid" d="M0 50H720"/>`)
	draw(&b, c.Lines, c.Top())
	b.WriteString(`</svg>`)
	return template.HTML(b.String()) //nolint:gosec // made of numbers
}

// Spark draws a line without anything around it.
func (l line) Spark() template.HTML {
	var b strings.Builder
	b.WriteString(`<svg class="spark" viewBox="0 0 720 100" preserveAspectRatio="none" aria-hidden="true" focusable="false">`)
	const thinned = 4 // steps that one point of a small picture stands for
	small := line{}
	for i := 0; i < len(l.Values); i += thinned {
		most := math.NaN()
		for _, v := range l.Values[i:min(i+thinned, len(l.Values))] {
			if math.IsNaN(most) || v > most {
				most = v
			}
		}
		small.Values = append(small.Values, most)
	}
	c := chart{Lines: []line{small}}
	draw(&b, c.Lines, c.Top())
	b.WriteString(`</svg>`)
	return template.HTML(b.String()) //nolint:gosec // made of numbers
}

func draw(b *strings.Builder, lines []line, top float64) {
	for i, l := range lines {
		for _, part := range l.parts(top) {
			if i == 0 {
				b.WriteString(`<path class="area" d="` + part.path + `V100H` + part.from + `Z"/>`)
			}
			b.WriteString(`<path class="line l` + strconv.Itoa(i) + `" d="` + part.path + `"/>`)
		}
	}
}

// part is a line without gaps. from is where it begins.
type part struct{ path, from string }

// parts returns the parts of a line that are drawn. Points between two of the same height are left
// out.
func (l line) parts(top float64) []part {
	var parts []part
	var b strings.Builder
	x := func(i int) string { return decimal(float64(i) * chartWidth / float64(max(len(l.Values)-1, 1))) }
	y := func(i int) string { return decimal(chartHeight - 1 - (chartHeight-2)*l.Values[i]/top) }
	isGap := func(i int) bool { return i < 0 || i >= len(l.Values) || math.IsNaN(l.Values[i]) }
	for i := range l.Values {
		switch {
		case isGap(i):
		case isGap(i - 1):
			parts = append(parts, part{from: x(i)})
			b.WriteString("M" + x(i) + " " + y(i))
		case isGap(i+1) || y(i) != y(i-1) || y(i) != y(i+1):
			b.WriteString("L" + x(i) + " " + y(i))
		}
		if !isGap(i) && isGap(i+1) {
			parts[len(parts)-1].path = b.String()
			b.Reset()
		}
	}
	return parts
}

func decimal(v float64) string { return strconv.FormatFloat(math.Round(v*10)/10, 'f', -1, 64) }

// Points returns the values for the script that shows the one below the pointer.
func (l line) Points() string {
	out := make([]string, len(l.Values))
	for i, v := range l.Values {
		if !math.IsNaN(v) {
			out[i] = rate(v)
		}
	}
	return strings.Join(out, ";")
}

// sum adds lines step by step. Where none has a value there is none.
func sum(name string, lines ...line) line {
	out := line{Name: name, Values: make([]float64, steps)}
	for i := range out.Values {
		out.Values[i] = math.NaN()
		for _, l := range lines {
			switch {
			case i >= len(l.Values) || math.IsNaN(l.Values[i]):
			case math.IsNaN(out.Values[i]):
				out.Values[i] = l.Values[i]
			default:
				out.Values[i] += l.Values[i]
			}
		}
	}
	return out
}
