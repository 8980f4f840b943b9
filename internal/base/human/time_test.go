package human

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestParseDuration(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"0": 0, "250ms": 250 * time.Millisecond, "90min": 90 * time.Minute, "1.5h": 90 * time.Minute, "1d12h": 36 * time.Hour, "2w": 14 * day, "1f": 14 * day,
		"1min30s": 90 * time.Second, "-1d": -day, "7 days": 7 * day, "3 h 5 min": 185 * time.Minute, "90 seconds": 90 * time.Second,
	} {
		if got, err := ParseDuration(text); got != want || err != nil {
			t.Errorf("%s: got %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "d", "1M", "1 year", "1y", "1ds", "1mins", "1..2d", "999999999w"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("%q was read as %v", text, got)
		}
	}
}

func TestParseMoment(t *testing.T) {
	now := time.Date(2026, 5, 17, 10, 0, 0, 0, time.UTC)
	for want, spellings := range map[time.Time][]string{
		now.Add(-2 * time.Hour): {
			"2h", "120min", "2026-05-17T08:00:00Z", "2026-05-17t08:00:00z", "2026-05-17 10:00:00+02:00", "2026-05-17 10:00:00 +0200",
			"2026-05-17 08:00:00 UTC", "@1779004800", "@1779004800.0",
		},
		now.Add(-10 * time.Hour): {"2026-05-17"},
	} {
		for _, text := range spellings {
			if m, err := ParseMoment(text); err != nil || !m.Before(now).Equal(want) {
				t.Errorf("%s: got %v, %v; want %v", text, m.Before(now), err, want)
			}
		}
	}
	for _, text := range []string{"", "0", "-2h", "@", "@-1", "@1779004800000", "2026-05-17T08:00:00", "17.05.2026", "0001-01-01"} {
		if m, err := ParseMoment(text); err == nil {
			t.Errorf("%q was read as %v", text, m.Before(now))
		}
	}
}

func TestBareNumberIsRefusedWithBothSpellings(t *testing.T) {
	_, ofDuration := ParseDuration("3")
	_, ofUnixTime := ParseMoment("1799148998")
	_, ofDate := ParseMoment("20270106")
	for err, spellings := range map[error][]string{
		ofDuration: {"3s", "3d"}, ofUnixTime: {"write @1799148998", "a Unix time"}, ofDate: {"20270106s", "2027-01-06"},
	} {
		if !errors.Is(err, ErrNoUnit) || !strings.Contains(err.Error(), spellings[0]) || !strings.Contains(err.Error(), spellings[1]) {
			t.Errorf("the error %v does not offer %q", err, spellings)
		}
	}
}

func FuzzParseMoment(f *testing.F) {
	for _, text := range []string{"2h", "2026-05-17", "2026-05-17 10:00:00 +0200", "@1779004800.5", "20270106"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if m, err := ParseMoment(text); err == nil && m.At.IsZero() == (m.Distance == 0) {
			t.Errorf("%q is neither a time nor a distance: %+v", text, m)
		}
	})
}
