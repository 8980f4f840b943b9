package migratecmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// everything is the --limit for VerneMQ's lists, which otherwise stop at 100 rows.
const everything = 1 << 30

// sessionRow is a row of session show: a session with one of its subscriptions.
type sessionRow struct {
	ClientID     text `json:"client_id"`
	Mountpoint   text `json:"mountpoint"`
	CleanSession text `json:"clean_session"`
	Online       text `json:"is_online"`
	Plugin       text `json:"is_plugin"`
	Waiting      text `json:"offline_messages"`
	Unsent       text `json:"online_messages"`
	Node         text `json:"node"`
	Topic        text `json:"topic"`
	QoS          text `json:"qos"`
	RAP          text `json:"rap"`
	NoLocal      text `json:"no_local"`
}

func (r *sessionRow) sessionID() message.SessionID {
	return message.SessionID{Mountpoint: string(r.Mountpoint), ClientID: string(r.ClientID)}
}

// readSessions lists the sessions of clients, in the order that VerneMQ has.
func (s *source) readSessions(ctx context.Context) (*sessionList, error) {
	list := &sessionList{}
	read := func(more ...string) error {
		fields := append([]string{"client_id", "mountpoint", "clean_session", "is_plugin", "is_online", "offline_messages"}, more...)
		return readList(ctx, s, "session/show", "client_id", fields, list.addRow)
	}
	err := read("topic", "qos", "rap", "no_local")
	if errors.Is(err, errBadRequest) { // a version that does not have the last two
		err = read("topic", "qos")
	}
	if err == nil && s.o.queues { // a client that has unsubscribed has no row with a topic, and may still have messages
		err = read()
	}
	return list, err
}

func (l *sessionList) addRow(r *sessionRow) {
	if r.Plugin == "true" || r.ClientID == "" {
		return
	}
	s := l.open(r.sessionID())
	s.isClean, s.isOnline = r.CleanSession == "true", s.isOnline || r.Online == "true"
	s.waiting = max(s.waiting, r.Waiting.number())
	if r.Topic != "" {
		s.subscribe(message.Subscription{
			Filter: string(r.Topic), QoS: byte(min(r.QoS.number(), 2)), RetainAsPublished: r.RAP == "true", NoLocal: r.NoLocal == "true",
		})
	}
}

// onlineLimits describes max_online_messages on VerneMQ's nodes.
type onlineLimits struct {
	lowest       int64 // math.MaxInt64 if no node reports a limit
	hasUnlimited bool
}

// raiseMaxOnline avoids the value -1, with which VerneMQ 2 drops every retained message that a subscription brings.
const raiseMaxOnline = "vmq-admin set max_online_messages=100000000 --all"

func (s *source) readOnlineLimits(ctx context.Context) (onlineLimits, error) {
	limits := onlineLimits{lowest: math.MaxInt64}
	if s.o.from == fromMosquitto {
		return limits, nil
	}
	err := readTable(ctx, s, "show/max_online_messages", "--all", func(row *map[string]text) {
		if value := (*row)["max_online_messages"]; value == "-1" {
			limits.hasUnlimited = true
		} else if value.number() > 0 {
			limits.lowest = min(limits.lowest, value.number())
		}
	})
	if errors.Is(err, errBadRequest) {
		return limits, nil
	}
	return limits, err
}

// retainedTopics lists the topics of a mountpoint that have a retained message, sorted.
func (s *source) retainedTopics(ctx context.Context) (topics []string, err error) {
	if s.o.from == fromMosquitto {
		return nil, errors.New("mosquitto has no API")
	}
	fields := []string{"topic"}
	if s.o.mountpoint != "" {
		fields = append(fields, "mountpoint="+s.o.mountpoint)
	}
	err = readList(ctx, s, "retain/show", "topic", fields, func(r *struct {
		Topic text `json:"topic"`
	},
	) {
		topics = append(topics, string(r.Topic))
	})
	slices.Sort(topics)
	return slices.Compact(topics), err
}

// errBadRequest: VerneMQ does not know the command or one of its flags.
var errBadRequest = errors.New("VerneMQ does not support the request")

const apiHint = "give its address with api=http://host:port; by default, VerneMQ listens only on 127.0.0.1:" + apiPort + " (see listener.http.default)"

const slowHint = "VerneMQ aborts requests that take over a minute, even though the list was requested in smaller parts; " +
	"try again when VerneMQ is less busy, and check api="

// table asks for a list and calls fn with each of its rows as they come.
func table[T any](ctx context.Context, s *source, path string, fields []string, fn func(*T)) error {
	query := "--" + strings.Join(escaped(fields), "&--") + fmt.Sprintf("&--limit=%d&--rowtimeout=10000", everything)
	return readTable(ctx, s, path, query, fn)
}

// readTable is table for any command that prints a table.
func readTable[T any](ctx context.Context, s *source, path, query string, fn func(*T)) error {
	return s.callAPI(ctx, path, query, func(body io.Reader) error { return rows(body, fn) })
}

// callAPI runs a command of vmq-admin, and passes its output to read.
func (s *source) callAPI(ctx context.Context, path, query string, read func(io.Reader) error) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.o.api+"/api/v1/"+path+"?"+query, http.NoBody)
	if err != nil {
		return err
	}
	if s.apiKey != "" {
		req.SetBasicAuth(s.apiKey, "")
	}
	client := &http.Client{Transport: &http.Transport{DialContext: s.dial, TLSClientConfig: s.tls.Clone(), DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if errors.Is(err, io.EOF) {
		return newCausedFailure(errNoAnswer, "VerneMQ's HTTP API at "+s.o.api, slowHint)
	}
	if err != nil {
		return unreachable("cannot reach VerneMQ's HTTP API", err, apiHint)
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
	case http.StatusBadRequest:
		return fmt.Errorf("%w: %s at %s", errBadRequest, path, s.o.api)
	case http.StatusUnauthorized, http.StatusForbidden:
		return refused("VerneMQ's HTTP API at "+s.o.api+" rejected the API key",
			"create a key with \"vmq-admin api-key create scope=mgmt\" (older versions take no scope), and put it in "+apiKeyEnv+" or in the --credentials file")
	default:
		return unreachable("VerneMQ's HTTP API at "+s.o.api, errors.New(resp.Status),
			"this request fails while a VerneMQ node is down; start that node, or remove it from its cluster")
	}
	if err := read(resp.Body); err != nil {
		return unreachable("reading the response of "+s.o.api, err, "")
	}
	return nil
}

// escaped puts the values of filters into the form of a URL.
func escaped(fields []string) []string {
	out := make([]string, len(fields))
	for i, f := range fields {
		name, value, ok := strings.Cut(f, "=")
		if out[i] = name; ok {
			out[i] += "=" + strings.ReplaceAll(url.QueryEscape(value), "+", "%20")
		}
	}
	return out
}

// rows reads {"type":"table","table":[row,…]}, or [] for nothing at all.
func rows[T any](r io.Reader, fn func(*T)) error {
	d := json.NewDecoder(r)
	first, err := d.Token()
	switch {
	case err != nil:
		return err
	case first == json.Delim('['):
		return nil
	case first != json.Delim('{'):
		return fmt.Errorf("expected a table, not %v", first)
	}
	for d.More() {
		name, err := d.Token()
		if err != nil {
			return err
		}
		if name != "table" {
			var other any
			if err := d.Decode(&other); err != nil {
				return err
			}
			if name == "text" || name == "alert" {
				return fmt.Errorf("VerneMQ responded: %.200v", other)
			}
			continue
		}
		if _, err := d.Token(); err != nil { // [
			return err
		}
		for d.More() {
			row := new(T)
			if err := d.Decode(row); err != nil {
				return err
			}
			fn(row)
		}
		if _, err := d.Token(); err != nil { // ]
			return err
		}
	}
	_, err = d.Token() // a truncated answer has no end
	return err
}

// text is a cell whose type depends on VerneMQ's version and the value: a string of Erlang may be a
// list of characters.
type text string

// UnmarshalJSON implements json.Unmarshaler.
func (t *text) UnmarshalJSON(b []byte) error {
	var v any
	if err := json.Unmarshal(b, &v); err != nil {
		return err
	}
	switch x := v.(type) {
	case nil:
		*t = ""
	case string:
		*t = text(x)
	case []any:
		var s []byte
		for _, c := range x {
			n, ok := c.(float64)
			if !ok {
				return fmt.Errorf("%s is not a string", b)
			}
			s = utf8.AppendRune(s, rune(n))
		}
		*t = text(s)
	default:
		*t = text(b)
	}
	return nil
}

func (t text) number() int64 {
	n, _ := strconv.ParseInt(string(t), 10, 64) // a text without a number is 0
	return max(n, 0)
}

// VerneMQ builds a whole list before it answers, has no pages, and closes the connection after a
// minute. So a long list is requested in parts, which a regular expression selects by the last
// digits of a column.

// errNoAnswer is the error of a request that VerneMQ has received and not answered.
var errNoAnswer = errors.New("the server closed the connection without a response")

// maxDigits is how many digits select a part at most.
const maxDigits = 3

// readList calls fn with each row of a list. column is the one by which the list may be split.
func readList[T any](ctx context.Context, s *source, path, column string, fields []string, fn func(*T)) error {
	count := 0
	read := func(filter ...string) error {
		return table(ctx, s, path, slices.Concat(fields, filter), func(row *T) { count++; fn(row) })
	}
	unanswered := read()
	if !errors.Is(unanswered, errNoAnswer) {
		return unanswered
	}
	if err := readParts(func(expression string) error { return read(column + "=~" + expression) }, "[^0-9]*$", maxDigits); err != nil {
		return err
	}
	if count == 0 { // this version does not select by expressions
		return unanswered
	}
	return nil
}

// readParts reads the rows that match ending: those without a further digit, and one part for each digit before it.
func readParts(read func(expression string) error, ending string, digits int) error {
	for digit := range 10 {
		longer := fmt.Sprint(digit, ending)
		err := read(longer)
		if errors.Is(err, errNoAnswer) && digits > 1 {
			err = readParts(read, "[^0-9]*"+longer, digits-1)
		}
		if err != nil {
			return err
		}
	}
	return read("^" + ending)
}

// Before 1.8, VerneMQ numbers the messages from 1 on each connection, but resends a pending PUBREL with its former identifier. The
// session's process can crash at the PUBCOMP for such a PUBREL, or when it is due to be sent again. That loses the whole queue.

const (
	// minRetryInterval, in seconds, outlasts the move of a queue.
	minRetryInterval = 3600
	// prepareOldVersion also closes the window, so that no message overwrites a PUBREL before the first run has stored it.
	prepareOldVersion = "vmq-admin set retry_interval=86400 max_inflight_messages=1 --all"
)

// version describes how the old broker resumes a session.
type version struct {
	renumbers bool
	// hazard is the reason why no queue can be read safely, or nil.
	hazard error
}

// readVersion asks for features, because VerneMQ's API does not report its version.
func (s *source) readVersion(ctx context.Context) (v version, err error) {
	ignore := func(*struct{}) {}
	err = table(ctx, s, "session/show", []string{"queue_started_at", "client_id=mqadmin-migrate"}, ignore) // since 1.7
	switch {
	case errors.Is(err, errBadRequest):
	case err != nil:
		return v, err
	case readTable(ctx, s, "show/coordinate_registrations", "--all", ignore) == nil: // since 1.8; an unknown setting resets the connection
		return v, nil
	}
	v.renumbers = true
	err = readTable(ctx, s, "show/retry_interval/max_inflight_messages", "--all", func(row *map[string]text) {
		window := (*row)["max_inflight_messages"].number()
		mayReuseIDs := window == 0 || window >= math.MaxUint16
		if mayReuseIDs || (*row)["retry_interval"].number() < minRetryInterval {
			v.hazard = fmt.Errorf("with its present settings, VerneMQ before 1.8 can discard a queue that is being read; first run: %s", prepareOldVersion)
		}
	})
	return v, err
}
