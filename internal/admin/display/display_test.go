package display

import (
	"strings"
	"testing"
	"time"
)

func TestLongNamesAreCut(t *testing.T) {
	long := strings.Repeat("é", shownName)
	if got := Name(long); got != long[:shownName]+"…" {
		t.Errorf("shown as %s", got)
	}
}

func TestFormats(t *testing.T) {
	for got, want := range map[string]string{
		Count(0): "0", Count(-1234): "-1,234", Count(1234567): "1,234,567", Count(999): "999",
		CountOf(1, "day"): "1 day", CountOf(2000, "day"): "2,000 days",
		Size(1023): "1023 B", Size(1024): "1.0 KiB", Size(150 << 20): "150 MiB", Size(1<<50 + 1<<49): "1.5 PiB",
		Span(1500 * time.Millisecond): "1 s", Span(90 * time.Minute): "1 h 30 min", Span(-time.Second): "0 ms",
		Span(30 * time.Hour): "30 h", Span(72 * time.Hour): "3 days",
		Name("a\u200bb\tc"): "a⟨U+200B⟩b⟨U+0009⟩c", Name("größe 7"): "größe 7",
	} {
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
