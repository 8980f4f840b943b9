package console

import (
	"math"
	"strings"
	"testing"
)

func TestChart(t *testing.T) {
	nan := math.NaN()
	c := chart{Lines: []line{{Values: []float64{nan, 3, 3, 3, 4, nan, 0}}}, isShaded: []bool{false, false, false, false, false, true, false}}
	if c.Top() != 4 {
		t.Errorf("top %v", c.Top())
	}
	svg := string(c.SVG(5))
	for _, want := range []string{`d="M120 25.5L360 25.5L480 1"`, `V100H120Z`, `M720 99`, `class="shade" d="M480 0V100H600V0Z"`} {
		if !strings.Contains(svg, want) {
			t.Errorf("%s is not in %s", want, svg)
		}
	}
	if strings.Contains(svg, "NaN") || strings.Contains(svg, "Inf") {
		t.Error(svg)
	}
}

func TestFormats(t *testing.T) {
	for got, want := range map[string]string{
		rate(0): "0", rate(5): "5", rate(0.96): "1", rate(0.01): "< 0.1", rate(9.94): "9.9", rate(1234.5): "1,235", rate(math.NaN()): "–",
		delay(250): "250 µs", delay(1500): "1.5 ms", delay(25_000): "25 ms",
		preview([]byte("21.5 °C"), 0).Text:                "21.5 °C",
		preview([]byte{0, 1, 0xfe}, 0).Text:               "0001 fe",
		preview([]byte(strings.Repeat("é", 200)), 0).Text: strings.Repeat("é", 128),
		formatSeconds(90):                                 "90 seconds",
		formatSeconds(7200):                               "2 hours",
		abbreviate(roundUp(2500) / 2):                     "1.5k",
		abbreviate(roundUp(2.5)):                          "4",
	} {
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
