// Package display writes numbers, times and the names that clients choose, for the pages of the console and the findings of doctor.
package display

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/mqadmin/mqadmin/internal/admin/audit"
	"github.com/mqadmin/mqadmin/internal/base/human"
)

// Count writes a number with commas.
func Count(n int64) string {
	s := strconv.FormatInt(n, 10)
	from := 0
	if n < 0 {
		from = 1
	}
	for i := len(s) - 3; i > from; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// CountOf is human.Count with commas in the number.
func CountOf(n int64, noun string) string { return Count(n) + " " + human.Noun(n, noun) }

// Size writes a number of bytes in the largest unit that it has one of.
func Size(n int64) string {
	v, units := float64(n), []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}
	for ; v >= 1023.5 && len(units) > 1; v /= 1024 {
		units = units[1:]
	}
	if units[0] == "B" || v >= 99.95 {
		return fmt.Sprintf("%.0f %s", v, units[0])
	}
	return fmt.Sprintf("%.1f %s", v, units[0])
}

// Span writes how long something takes, in one or two units.
func Span(d time.Duration) string {
	d = max(d, 0)
	switch {
	case d < time.Second:
		return strconv.FormatInt(d.Milliseconds(), 10) + " ms"
	case d < time.Minute:
		return strconv.Itoa(int(d/time.Second)) + " s"
	case d < time.Hour:
		return strconv.Itoa(int(d/time.Minute)) + " min"
	case d < 10*time.Hour:
		return fmt.Sprintf("%d h %d min", int(d/time.Hour), int(d/time.Minute)%60)
	}
	if d < 48*time.Hour {
		return strconv.Itoa(int(d/time.Hour)) + " h"
	}
	return strconv.Itoa(int(d/(24*time.Hour))) + " days"
}

// Name returns a text from a client for display. Characters that are invisible, or change the order
// of others, are replaced by their numbers. That includes a space at either end.
func Name(s string) string {
	const space = "⟨U+0020⟩"
	s = EscapeHidden(audit.Shorten(s, shownName), "")
	if rest, hasSpace := strings.CutPrefix(s, " "); hasSpace {
		s = space + rest
	}
	if rest, hasSpace := strings.CutSuffix(s, " "); hasSpace {
		s = rest + space
	}
	return s
}

// shownName is how many bytes of a name a page shows. Names may have 64 KiB, and a page has hundreds.
const shownName = 1024

// EscapeHidden is Name for a text of any length, and leaves the characters of keep.
func EscapeHidden(s, keep string) string {
	isHidden := func(r rune) bool {
		return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp) && !strings.ContainsRune(keep, r)
	}
	if !strings.ContainsFunc(s, isHidden) {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		if isHidden(r) {
			fmt.Fprintf(&b, "⟨U+%04X⟩", r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
