// Package human reads and writes text for people: durations, moments, sizes, counts with their nouns, words for a shell, and
// hints at misspelled names. Every argument, filter and setting uses it, so that they all accept the same spellings.
package human

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var (
	// ErrNoUnit is wrapped by the error for a bare number, which could stand for several times.
	ErrNoUnit = errors.New("has no unit")

	number       = regexp.MustCompile(`^[0-9]+(\.[0-9]+)?$`)
	durationPart = regexp.MustCompile(`([0-9.]+) ?([a-z]+) ?`)
)

// ParseDuration is time.ParseDuration with the further units min, d, w and f, which is VerneMQ's fortnight.
// It also accepts durations as the console prints them, such as "3 h 5 min" and "7 days".
func ParseDuration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(durationPart.ReplaceAllStringFunc(text, convertUnit))
	switch {
	case err == nil:
		return d, nil
	case number.MatchString(text):
		return 0, fmt.Errorf("%s %w; write %[1]ss for seconds, or %[1]sd for days", text, ErrNoUnit)
	}
	return 0, fmt.Errorf("%.80q is not a duration such as 30s, 90m, 12h or 7d", text)
}

// convertUnit returns a number and its unit in a form that package time knows.
func convertUnit(part string) string {
	const day = 24 * 60
	words := durationPart.FindStringSubmatch(part)
	digits, unit := words[1], words[2]
	if unit == "second" || unit == "seconds" {
		unit = "s"
	}
	minutes := map[string]float64{
		"min": 1, "minute": 1, "minutes": 1, "hour": 60, "hours": 60, "d": day, "day": day, "days": day, "w": 7 * day, "f": 14 * day,
	}[unit]
	n, err := strconv.ParseFloat(digits, 64)
	if err != nil || minutes == 0 {
		return digits + unit
	}
	return strconv.FormatFloat(n*minutes, 'f', -1, 64) + "m"
}

// ParseSeconds is ParseDuration for a time that deletes nothing, where a bare number is in seconds.
func ParseSeconds(text string) (time.Duration, error) {
	if number.MatchString(text) {
		text += "s"
	}
	return ParseDuration(text)
}

// Moment is either a time, or a distance from the present.
type Moment struct {
	// At is zero for a distance.
	At time.Time
	// Length is that of the period which the text names: a day for a date, and otherwise a second.
	Length   time.Duration
	Distance time.Duration
}

// Before returns the time of a moment whose distance leads into the past.
func (m Moment) Before(now time.Time) time.Time { return m.resolve(now.Add(-m.Distance)) }

// After returns the time of a moment whose distance leads into the future.
func (m Moment) After(now time.Time) time.Time { return m.resolve(now.Add(m.Distance)) }

func (m Moment) resolve(relative time.Time) time.Time {
	if m.At.IsZero() {
		return relative
	}
	return m.At
}

// ParseMoment accepts a positive duration, a date in UTC, a time with its zone, and @ followed by a Unix time in seconds.
func ParseMoment(text string) (Moment, error) {
	if m, ok := parseTime(text); ok {
		return m, nil
	}
	if d, err := ParseDuration(text); err == nil && d > 0 {
		return Moment{Distance: d}, nil
	}
	if !number.MatchString(text) {
		return Moment{}, fmt.Errorf("%.80q is not a duration such as 2h, a date such as 2026-05-17, a time such as 2026-05-17T08:00:00Z, "+
			"or a Unix time such as @1779004800", text)
	}
	if whole, _, _ := strings.Cut(text, "."); len(whole) >= unixDigits { // as a duration it would select everything
		return Moment{}, fmt.Errorf("%s %w; write @%s for a Unix time in seconds", text, ErrNoUnit, whole[:unixDigits])
	}
	other := "@" + text + " for a Unix time"
	if date, err := time.Parse("20060102", text); err == nil {
		other = date.Format(time.DateOnly) + " for a date"
	}
	return Moment{}, fmt.Errorf("%s %w; write %[1]ss for seconds, or %[3]s", text, ErrNoUnit, other)
}

// unixDigits is the length of the Unix times in seconds from 2001 to 2286.
const unixDigits = 10

// lastUnixTime is in the year 9999. A larger number is probably in milliseconds.
const lastUnixTime = 253402300799

// parseTime also accepts spaces before the time and the zone, and the shorter zones of ISO 8601.
func parseTime(text string) (Moment, bool) {
	if digits, ok := strings.CutPrefix(text, "@"); ok && number.MatchString(digits) {
		whole, fraction, _ := strings.Cut(digits, ".")
		seconds, err := strconv.ParseInt(whole, 10, 64)
		nanoseconds, _ := strconv.ParseInt((fraction + "000000000")[:9], 10, 64) // these are digits
		return Moment{At: time.Unix(seconds, nanoseconds).UTC(), Length: time.Second}, err == nil && seconds <= lastUnixTime
	}
	if at, err := time.Parse(time.DateOnly, text); err == nil {
		return Moment{At: at, Length: 24 * time.Hour}, !at.IsZero()
	}
	if day := len(time.DateOnly); len(text) > day && text[day] == ' ' {
		text = text[:day] + "T" + text[day+1:]
	}
	for _, zone := range []string{"Z07:00", "Z0700", "Z07", "UTC"} {
		if at, err := time.Parse("2006-01-02T15:04:05"+zone, strings.ToUpper(strings.Replace(text, " ", "", 1))); err == nil {
			return Moment{At: at, Length: time.Second}, !at.IsZero()
		}
	}
	return Moment{}, false
}

// sizeForm matches a size as VerneMQ's settings have it, and as the console prints it.
var sizeForm = regexp.MustCompile(`^(\d+(?:\.\d+)?) ?(|B|[KMGT]i?B|[kmgt]b)$`)

// ParseSize returns the number of bytes, and whether the text is a size.
func ParseSize(text string) (int64, bool) {
	parts := sizeForm.FindStringSubmatch(text)
	if parts == nil {
		return 0, false
	}
	power := 1 + strings.IndexByte("KMGT", strings.ToUpper(parts[2] + "B")[0])
	size, _ := new(big.Rat).SetString(parts[1]) // sizeForm has checked it
	size.Mul(size, big.NewRat(1<<(10*power), 1))
	whole := new(big.Int).Quo(size.Num(), size.Denom())
	if !whole.IsInt64() || power == 0 && !size.IsInt() {
		return 0, false
	}
	return whole.Int64(), true
}

// FormatSize returns a size in the largest unit up to GB that leaves no remainder.
func FormatSize(bytes int64) string {
	units := []string{"", "KB", "MB", "GB"}
	for bytes > 0 && bytes%1024 == 0 && len(units) > 1 {
		bytes, units = bytes/1024, units[1:]
	}
	return strconv.FormatInt(bytes, 10) + units[0]
}
