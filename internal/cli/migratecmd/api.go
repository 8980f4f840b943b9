package migratecmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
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

// session is a durable session of VerneMQ.
type session struct {
	id      message.SessionID
	subs    []message.Subscription
	waiting int64 // messages in its queue while it is offline
}

// sessionRow is a row of session show: a session with one of its subscriptions.
type sessionRow struct {
	ClientID     text `json:"client_id"`
	Mountpoint   text `json:"mountpoint"`
	CleanSession text `json:"clean_session"`
	Plugin       text `json:"is_plugin"`
	Waiting      text `json:"offline_messages"`
	Topic        text `json:"topic"`
	QoS          text `json:"qos"`
	RAP          text `json:"rap"`
	NoLocal      text `json:"no_local"`
}

// sessions lists the durable ones that have subscriptions, in the order that VerneMQ has.
func (s *source) sessions(ctx context.Context) ([]*session, error) {
	fields := []string{"client_id", "mountpoint", "clean_session", "is_plugin", "offline_messages", "topic", "qos"}
	list, err := s.sessionRows(ctx, append(fields, "rap", "no_local"))
	if errors.Is(err, errBadRequest) { // a version that does not have the last two
		list, err = s.sessionRows(ctx, fields)
	}
	return list, err
}

func (s *source) sessionRows(ctx context.Context, fields []string) ([]*session, error) {
	var list []*session
	by := map[message.SessionID]*session{}
	err := readList(ctx, s, "session/show", "client_id", fields, func(r *sessionRow) {
		if r.CleanSession == "true" || r.Plugin == "true" || r.Topic == "" || r.ClientID == "" {
			return
		}
		id := message.SessionID{Mountpoint: string(r.Mountpoint), ClientID: string(r.ClientID)}
		one := by[id]
		if one == nil {
			one = &session{id: id, waiting: r.Waiting.number()}
			by[id], list = one, append(list, one)
		}
		if slices.ContainsFunc(one.subs, func(sub message.Subscription) bool { return sub.Filter == string(r.Topic) }) {
			return // with allow_multiple_sessions, each connection has a row
		}
		one.subs = append(one.subs, message.Subscription{
			Filter: string(r.Topic), QoS: byte(min(r.QoS.number(), 2)), RetainAsPublished: r.RAP == "true", NoLocal: r.NoLocal == "true",
		})
	})
	return list, err
}

// retainedTopics lists the topics of a mountpoint that have a retained message, sorted.
func (s *source) retainedTopics(ctx context.Context) (topics []string, err error) {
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
			"create a key with \"vmq-admin api-key create scope=mgmt\", and put it in "+apiKeyEnv+" or in the --credentials file")
	default:
		return unreachable("VerneMQ's HTTP API at "+s.o.api, errors.New(resp.Status),
			"this request fails while a VerneMQ node is down; start that node, or remove it from its cluster")
	}
	if err := rows(resp.Body, fn); err != nil {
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
