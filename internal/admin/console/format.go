package console

import (
	"encoding/base64"
	"encoding/hex"
	"html/template"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/doctor"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// functions are those of the templates.
var functions = template.FuncMap{
	"asset": assetURL, "count": display.Count, "size": display.Size, "rate": rate, "name": display.Name, "ago": ago, "moment": moment, "span": display.Span,
	"hidden": hiddenField, "clientURL": clientURL, "preview": preview, "plural": display.CountOf, "delay": delay, "share": share, "at": at,
	"tab": tabOf, "options": optionsOf, "inner": innerFilter, "group": groupOf, "protocol": packet.DescribeLevel, "role": roleName,
	"hasTopics": hasTopics, "method": shortMethod, "traceURL": traceURL, "words": words, "eventText": eventText, "eventState": eventState,
	"clientQuery": clientQuery, "userURL": userURL, "access": describeAccess, "seconds": formatSeconds, "sentence": sentence, "join": strings.Join,
	"groupURL": groupURL, "sinkError": findSinkError, "groupClass": classifyGroup, "groupState": groupstats.Summarize, "age": groupstats.FormatSeconds,
	"backlogBytes": measureBacklog, "manual": linkManual, "groupRemedy": doctor.FindGroupRemedy,
	"failure": describeFailure, "title": capitalize, "linkSettings": linkSettings, "linkSteps": linkStepsFor,
	"sinkURL": sinkURL, "sinkType": labelSinkType, "previewTraced": previewTraced,
	"difference": describeDifference, "atMost": announceCount, "retainedURL": retainedURL,
	"dialog": openDialog, "answers": listAnswers, "reword": reword, "asShown": announceGroup, "exactly": formatMoment,
	"upTo": announceMoment, "jobState": describeState, "stateURL": stateURL, "messageURL": messageURL, "on": onPage,
	"problemText": describeProblem, "problemHelp": explainProblem, "heldIn": findHeldWork[*pb.GroupPartition],
	"lossMeaning": func(reason string) string { return lossMeanings[reason] },
	"clock":       func(t time.Time) string { return t.UTC().Format("15:04:05.000") },
	"since":       func(t time.Time) string { return display.Span(time.Since(t)) },
	"lines":       func(s string) string { return display.EscapeHidden(s, layoutControls) },
	"countOf":     func(n int, noun string) string { return display.CountOf(int64(n), noun) },
	"int64":       func(n uint64) int64 { return int64(n) },
}

func capitalize(s string) string { return strings.ToUpper(s[:1]) + s[1:] }

// rate writes a number of events in a second, or a mean of numbers.
func rate(v float64) string {
	switch {
	case math.IsNaN(v):
		return "–"
	case v == 0 || v >= 9.95:
		return display.Count(int64(math.Round(v)))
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
	return display.Span(time.Duration(us) * time.Microsecond)
}

// share is a part of a whole in percent.
func share(part, whole int64) int64 {
	if whole <= 0 {
		return 0
	}
	return min(max(100*part/whole, 0), 100)
}

// formatSeconds writes an interval of the protocol exactly, in the largest unit that divides it.
func formatSeconds(seconds uint32) string {
	n := int64(seconds)
	for _, unit := range []struct {
		name    string
		seconds int64
	}{{"day", 86400}, {"hour", 3600}, {"minute", 60}} {
		if n%unit.seconds == 0 {
			return display.CountOf(n/unit.seconds, unit.name)
		}
	}
	return display.CountOf(n, "second")
}

// ago writes how long a time is over, or how far away it is.
func ago(t time.Time) string {
	switch d := time.Since(t); {
	case t.IsZero():
		return "–"
	case d < -time.Second:
		return "in " + display.Span(-d)
	case d < time.Second:
		return "now"
	default:
		return display.Span(d) + " ago"
	}
}

// moment writes a time as logs do, in UTC.
func moment(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format("2006-01-02 15:04:05") + " UTC"
}

// layoutControls are the control characters that a payload may have as text.
const layoutControls = "\n\r\t"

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
		return payload{Text: display.EscapeHidden(string(head), layoutControls), More: size - int64(len(head))}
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
