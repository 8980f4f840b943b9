package console

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"html/template"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/mqadmin/mqadmin/internal/admin/audit"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/base/plural"
	"github.com/mqadmin/mqadmin/internal/base/shellword"
	"github.com/mqadmin/mqadmin/internal/mqtt/protocol"
)

// functions are those of the templates.
var functions = template.FuncMap{
	"asset": assetURL, "count": count, "size": size, "rate": rate, "name": name, "ago": ago, "moment": moment, "span": span,
	"hidden": hiddenField, "clientURL": clientURL, "preview": preview, "plural": countOf, "delay": delay, "share": share, "at": at,
	"tab": tabOf, "options": optionsOf, "who": targetOf, "inner": innerFilter, "group": groupOf, "protocol": protocol.Name, "role": roleName,
	"hasTopics": hasTopics, "method": shortMethod, "traceURL": traceURL, "words": words, "eventText": eventText, "eventState": eventState,
	"clientQuery": clientQuery, "userURL": userURL, "access": describeAccess, "seconds": formatSeconds, "sentence": sentence, "join": strings.Join,
	"groupURL": groupURL, "sinkError": findSinkError, "groupClass": classifyGroup, "groupState": groupstats.Summarize, "age": groupstats.FormatSeconds,
	"backlogBytes": measureBacklog, "manual": linkManual, "groupRemedy": findGroupRemedy,
	"failure": describeFailure, "title": capitalize, "advise": advise, "sinkURL": sinkURL, "sinkType": labelSinkType, "previewTraced": previewTraced,
	"difference": describeDifference,
	"clock":      func(t time.Time) string { return t.UTC().Format("15:04:05.000") },
	"since":      func(t time.Time) string { return span(time.Since(t)) },
	"lines":      func(s string) string { return escapeHidden(s, layoutControls) },
	"int64":      func(n uint64) int64 { return int64(n) },
}

func capitalize(s string) string { return strings.ToUpper(s[:1]) + s[1:] }

// shellWord returns a text as one word of a command line that users copy.
func shellWord(s string) string { return shellword.Quote(escapeHidden(s, "")) }

// count writes a number with commas.
func count(n int64) string {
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

// countOf is plural.Count with commas in the number.
func countOf(n int64, noun string) string { return count(n) + " " + plural.Noun(n, noun) }

// size writes a number of bytes in the largest unit that it has one of.
func size(n int64) string {
	v, units := float64(n), []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}
	for ; v >= 1023.5 && len(units) > 1; v /= 1024 {
		units = units[1:]
	}
	if units[0] == "B" || v >= 99.95 {
		return fmt.Sprintf("%.0f %s", v, units[0])
	}
	return fmt.Sprintf("%.1f %s", v, units[0])
}

// rate writes a number of events in a second, or a mean of numbers.
func rate(v float64) string {
	switch {
	case math.IsNaN(v):
		return "–"
	case v == 0 || v >= 9.95:
		return count(int64(math.Round(v)))
	case v < 0.05:
		return "< 0.1"
	}
	return strings.TrimSuffix(strconv.FormatFloat(v, 'f', 1, 64), ".0")
}

// delay writes microseconds.
func delay(us int64) string {
	switch ms := float64(us) / 1000; {
	case us < 995:
		return strconv.FormatInt(us, 10) + " µs"
	case ms < 9.95:
		return strconv.FormatFloat(ms, 'f', 1, 64) + " ms"
	}
	return span(time.Duration(us) * time.Microsecond)
}

// share is a part of a whole in percent.
func share(part, whole int64) int64 {
	if whole <= 0 {
		return 0
	}
	return min(max(100*part/whole, 0), 100)
}

// span writes how long something takes, in one or two units.
func span(d time.Duration) string {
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

// formatSeconds writes an interval of the protocol exactly, in the largest unit that divides it.
func formatSeconds(seconds uint32) string {
	n := int64(seconds)
	for _, unit := range []struct {
		name    string
		seconds int64
	}{{"day", 86400}, {"hour", 3600}, {"minute", 60}} {
		if n%unit.seconds == 0 {
			return countOf(n/unit.seconds, unit.name)
		}
	}
	return countOf(n, "second")
}

// ago writes how long a time is over, or how far away it is.
func ago(t time.Time) string {
	switch d := time.Since(t); {
	case t.IsZero():
		return "–"
	case d < -time.Second:
		return "in " + span(-d)
	case d < time.Second:
		return "now"
	default:
		return span(d) + " ago"
	}
}

// moment writes a time as logs do, in UTC.
func moment(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format("2006-01-02 15:04:05") + " UTC"
}

// name returns a text from a client for display. Characters that are invisible, or change the order
// of others, are replaced by their numbers.
func name(s string) string { return escapeHidden(audit.Shorten(s, shownName), "") }

// shownName is how many bytes of a name a page shows. Names may have 64 KiB, and a page has hundreds.
const shownName = 1024

// layoutControls are the control characters that a payload may have as text.
const layoutControls = "\n\r\t"

// escapeHidden is name, but leaves the characters of keep.
func escapeHidden(s, keep string) string {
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

// longestID is the length from which on a client id is written in Base64 in an address:
// percent signs would make it too long for a request.
const longestID = 1000

// clientURL is the address of a client's page.
func clientURL(mountpoint, id string) string { return Path + "client?" + clientQuery(mountpoint, id) }

// traceURL is the address of the page that traces a client.
func traceURL(mountpoint, id string) string {
	return Path + "trace-client?" + clientQuery(mountpoint, id)
}

// clientQuery returns the parameters that identify a client.
func clientQuery(mountpoint, id string) string {
	v := url.Values{}
	if mountpoint != "" {
		v.Set("mountpoint", mountpoint)
	}
	if len(url.QueryEscape(id)) > longestID {
		v.Set("id64", base64.RawURLEncoding.EncodeToString([]byte(id)))
	} else {
		v.Set("id", id)
	}
	return v.Encode()
}

// clientOf parses the parameters of clientQuery.
func clientOf(v url.Values) (mountpoint, id string) {
	id = v.Get("id")
	if b, err := base64.RawURLEncoding.DecodeString(v.Get("id64")); err == nil && len(b) > 0 {
		id = string(b)
	}
	return v.Get("mountpoint"), id
}

// shownPayload is how many bytes of a payload a list shows.
const shownPayload = 256

// payload is the beginning of a message's payload.
type payload struct {
	Text string
	// IsHex: the bytes are no text.
	IsHex bool
	// More is how many bytes follow.
	More int64
}

// preview returns text as text and other bytes in hexadecimal digits. b is the beginning of a payload of
// that size.
func preview(b []byte, size int64) payload { return previewUpTo(shownPayload, b, size) }

// previewUpTo is preview with another limit, in bytes of text.
func previewUpTo(limit int, b []byte, size int64) payload {
	size = max(size, int64(len(b)))
	head := b[:min(len(b), limit)]
	for range utf8.UTFMax - 1 { // a character may be cut in two
		if int64(len(head)) < size && !utf8.Valid(head) {
			head = head[:len(head)-1]
		}
	}
	isBinary := func(r rune) bool { return unicode.IsControl(r) && !strings.ContainsRune(layoutControls, r) }
	isText := utf8.Valid(head) && !strings.ContainsFunc(string(head), isBinary)
	if isText {
		return payload{Text: escapeHidden(string(head), layoutControls), More: size - int64(len(head))}
	}
	const perLine = 16
	head = b[:min(len(b), limit/4)]
	var out strings.Builder
	for i := 0; i < len(head); i += 2 {
		switch {
		case i == 0:
		case i%perLine == 0:
			out.WriteByte('\n')
		default:
			out.WriteByte(' ')
		}
		out.WriteString(hex.EncodeToString(head[i:min(i+2, len(head))]))
	}
	return payload{Text: out.String(), IsHex: true, More: size - int64(len(head))}
}
