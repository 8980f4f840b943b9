package console

import (
	"html/template"
	"math"
	"strconv"
	"strings"
)

// Units of the coordinates in a chart; the style sheet stretches it.
const (
	chartWidth  = 720
	chartHeight = 100
)

// line is one line of a chart: a value for each point, NaN where there is none.
type line struct {
	Name   string
	Values []float64
	// Now is the latest value. The last point differs from it if a point stands for several steps.
	Now float64
}

// chart is a chart of some lines with its title.
type chart struct {
	ID, Title string
	// Unit follows each number: /s, or nothing.
	Unit string
	// IsWide: it has room for two.
	IsWide bool
	Lines  []line
	// isShaded marks the points at which a node is missing from the totals.
	isShaded []bool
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

// roundUp returns the next of 2, 4, 6, 8, 10, 20, 30, 40, 60 and so on. Half of it is a whole number too.
func roundUp(v float64) float64 {
	unit := math.Pow(10, math.Floor(math.Log10(max(v, 1))))
	for _, f := range []float64{1, 2, 3, 4, 6, 8} {
		if v <= f*unit && math.Mod(f*unit, 2) == 0 {
			return f * unit
		}
	}
	return 10 * unit
}

// Scale returns the labels of the value axis from top to bottom.
func (c chart) Scale() []string {
	top := c.Top()
	return []string{abbreviate(top), abbreviate(top / 2), "0"}
}

// abbreviate writes a round number briefly, such as 1.5k.
func abbreviate(v float64) string {
	units := []string{"", "k", "M", "G"}
	for ; v >= 1000 && len(units) > 1; v /= 1000 {
		units = units[1:]
	}
	return decimal(v) + units[0]
}

// SVG draws the lines, the first one over an area. ticks is the number of labels on the time axis.
func (c chart) SVG(ticks int) template.HTML {
	var b strings.Builder
	b.WriteString(`<svg viewBox="0 0 720 100" preserveAspectRatio="none" aria-hidden="true" focusable="false">`)
	x := func(point int) string {
		return decimal(float64(max(point, 0)) * chartWidth / float64(max(len(c.isShaded)-1, 1)))
	}
	for i, isShaded := range c.isShaded {
		if isShaded && (i == 0 || !c.isShaded[i-1]) {
			b.WriteString(`<path class="shade" d="M` + x(i-1) + ` 0V100`)
		}
		if isShaded && (i == len(c.isShaded)-1 || !c.isShaded[i+1]) {
			b.WriteString(`H` + x(i) + `V0Z"/>`)
		}
	}
	for i := 1; i < ticks-1; i++ {
		b.WriteString(`<path class="grid" d="M` + strconv.Itoa(i*chartWidth/(ticks-1)) + ` 0V100"/>`)
	}
	b.WriteString(`<path class="grid" d="M0 1H720M0 50H720"/>`)
	draw(&b, c.Lines, c.Top())
	b.WriteString(`</svg>`)
	return template.HTML(b.String()) //nolint:gosec // made of numbers
}

// Spark draws a line without anything around it.
func (l line) Spark() template.HTML {
	var b strings.Builder
	b.WriteString(`<svg class="spark" viewBox="0 0 720 100" preserveAspectRatio="none" aria-hidden="true" focusable="false">`)
	const points = 90 // at most, in such a small picture
	c := chart{Lines: []line{{Values: thin(l.Values, max(len(l.Values)/points, 1), peak)}}}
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
