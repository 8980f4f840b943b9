package web

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mqadmin/mqadmin/internal/base/callheader"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// publishPath takes messages.
const publishPath = "/restmqtt/api/v1/publish"

// maxPublish is the longest body of a publish in bytes: VerneMQ's 8 MB, also in base64.
const maxPublish = 16 << 20

// Publication is a message that was sent over HTTP, with its MQTT client.
type Publication struct {
	// Remote is the address of the sender, host:port.
	Remote string

	Topic   string
	Payload []byte
	QoS     byte
	Retain  bool
	User    []message.UserProperty

	ClientID, Username, Password string
}

// Errors of Config.Publish that have a status of their own.
var (
	// ErrLogin: no plugin lets the client in.
	ErrLogin = errors.New("Authentication failure.") //nolint:revive,staticcheck // VerneMQ's text
	// ErrForbidden: the client may not publish to the topic.
	ErrForbidden = errors.New("not allowed to publish to this topic")
	// ErrReserved: the topic belongs to the broker.
	ErrReserved = errors.New("topic: " + topic.ReservedText)
	// ErrTooLarge: the message exceeds max_message_size or max_retained_message_size.
	ErrTooLarge = errors.New("the message is too large")
	// ErrRate: the client or its user publishes too fast.
	ErrRate = errors.New("too many messages")
	// ErrRetainFull: there is no room for another retained message.
	ErrRetainFull = errors.New("the message cannot be retained")
	// ErrPublishOff: the plugin is not on.
	ErrPublishOff = errors.New("plugins.vmq_http_pub is off")
	// ErrUnavailable: the cluster takes no messages now.
	ErrUnavailable = errors.New("the cluster is not accepting messages at the moment")
)

func (h *handler) publishRoutes() (map[string]http.Handler, error) {
	if h.Publish == nil {
		return nil, nil
	}
	return map[string]http.Handler{
		"POST " + publishPath: http.HandlerFunc(h.publish),
		"PUT " + publishPath:  http.HandlerFunc(h.publish),
	}, nil
}

// publish answers Published once routing has taken the message.
func (h *handler) publish(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxPublish))
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		h.refuseBody(w, fmt.Sprintf("the body is longer than %d bytes", maxPublish))
		return
	}
	if err != nil {
		return // the sender has left
	}
	p, err := readPublication(r, body)
	if err == nil {
		err = p.addJobKey(r.Header)
	}
	if err != nil {
		h.count.publishInvalid.Inc()
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	p.Remote = r.RemoteAddr
	receipt, err := h.Publish(r.Context(), p)
	switch {
	case err == nil:
		h.count.published.Inc()
		writeReceipt(w.Header(), receipt)
		w.Header().Set("Content-Type", "text/plain")
		_, _ = io.WriteString(w, "Published") // fails when the caller has left
	case errors.Is(err, ErrReserved), errors.Is(err, session.ErrDelayInvalid):
		h.count.publishInvalid.Inc()
		http.Error(w, err.Error(), http.StatusBadRequest)
	case errors.Is(err, ErrLogin):
		h.count.publishRefused.Inc()
		http.Error(w, err.Error(), http.StatusUnauthorized)
	case errors.Is(err, ErrForbidden):
		h.count.publishRefused.Inc()
		http.Error(w, err.Error(), http.StatusForbidden)
	case errors.Is(err, ErrTooLarge):
		http.Error(w, err.Error(), http.StatusRequestEntityTooLarge)
	case errors.Is(err, ErrRate):
		w.Header().Set("Retry-After", "1")
		http.Error(w, err.Error(), http.StatusTooManyRequests)
	case errors.Is(err, ErrRetainFull):
		http.Error(w, err.Error(), http.StatusInsufficientStorage)
	case r.Context().Err() != nil: // the sender has left
	case errors.Is(err, ErrPublishOff):
		http.Error(w, err.Error(), http.StatusNotFound)
	case errors.Is(err, ErrUnavailable):
		w.Header().Set("Retry-After", "5")
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	default:
		h.Logger.Error("a publish over HTTP failed", "topic", p.Topic, "error", err)
		http.Error(w, "internal error while publishing; see the broker's log for details", http.StatusInternalServerError)
	}
}

// writeReceipt uses headers, because scripts for VerneMQ compare the body.
func writeReceipt(h http.Header, receipt session.Receipt) {
	if id := receipt.FormatJobID(); id != "" {
		h.Set("Mqadmin-Job-Id", id)
	}
	if receipt.Discarded != "" {
		h.Set("Mqadmin-Discarded", string(receipt.Discarded))
	}
	if status := receipt.FindKeyStatus(); status != "" {
		h.Set("Mqadmin-Key-Status", string(status))
	}
}

// addJobKey turns the header Idempotency-Key into a user property.
func (p *Publication) addJobKey(h http.Header) error {
	inBody := (&message.Properties{User: p.User}).FindJobKey()
	key, err := callheader.ReadJobKey(h, inBody)
	if err != nil || key == inBody {
		return err
	}
	p.User = slices.Insert(p.User, 0, message.UserProperty{Name: message.JobKeyProperty, Value: key})
	return checkTexts(key)
}

// readPublication reads one of the three forms: the topic is in a header, in the query, or
// with everything else in the body, which is JSON then.
func readPublication(r *http.Request, body []byte) (*Publication, error) {
	query, err := parseQuery(r)
	if err != nil {
		return nil, err
	}
	switch inHeader, inQuery := r.Header.Get("Topic") != "", query.Has("topic"); {
	case inHeader && inQuery:
		return nil, errors.New("the topic is in both the header and the URL; use only one of them")
	case inHeader:
		return parseFields(r.Header.Get, body)
	case inQuery:
		return parseFields(query.Get, body)
	}
	return parseJSON(query, body)
}

// parseFields parses a publication whose body is the payload.
func parseFields(get func(string) string, payload []byte) (*Publication, error) {
	p := &Publication{
		Topic: get("topic"), Payload: payload, ClientID: get("client_id"), Username: get("user"), Password: get("password"),
	}
	if properties := get("user_properties"); properties != "" {
		if err := p.parseProperties([]byte(properties)); err != nil {
			return nil, err
		}
	}
	return p, p.parseFlags(get("qos"), get("retain"))
}

// publishBody is the form in JSON. QoS and retain may be texts.
type publishBody struct {
	Topic      *string         `json:"topic"`
	Payload    json.RawMessage `json:"payload"`
	QoS        json.RawMessage `json:"qos"`
	Retain     json.RawMessage `json:"retain"`
	ClientID   string          `json:"client_id"`
	User       string          `json:"user"`
	Password   string          `json:"password"`
	Properties json.RawMessage `json:"user_properties"`
}

func parseJSON(query url.Values, body []byte) (*Publication, error) {
	encoding := "plain"
	for name, values := range query {
		if name != "encoding" {
			return nil, fmt.Errorf("unexpected URL parameter %s: a URL without a topic may have only the parameter \"encoding\"", name)
		}
		encoding = values[0]
	}
	var b publishBody
	if err := json.Unmarshal(body, &b); err != nil {
		return nil, fmt.Errorf("the body is not a JSON object with topic and payload: %w; "+
			"to send a raw payload, put the topic in the URL or in the Topic header", err)
	}
	if b.Topic == nil {
		return nil, errors.New("topic is missing")
	}
	var text *string
	if json.Unmarshal(b.Payload, &text) != nil || text == nil {
		return nil, errors.New("payload is missing or is not a string; encode an object or a number as a string")
	}
	p := &Publication{Topic: *b.Topic, Payload: []byte(*text), ClientID: b.ClientID, Username: b.User, Password: b.Password}
	switch encoding {
	case "plain":
	case "base64":
		payload, err := base64.StdEncoding.DecodeString(*text)
		if err != nil {
			return nil, fmt.Errorf("payload is not base64: %w", err)
		}
		p.Payload = payload
	default:
		return nil, fmt.Errorf("encoding=%s: valid values are {plain|base64}", encoding)
	}
	if len(b.Properties) > 0 {
		if err := p.parseProperties(b.Properties); err != nil {
			return nil, err
		}
	}
	return p, p.parseFlags(strings.Trim(string(b.QoS), `"`), strings.Trim(string(b.Retain), `"`))
}

// parseFlags reads QoS and retain, and checks the topic.
func (p *Publication) parseFlags(qos, retain string) error {
	switch qos {
	case "", "0", "1", "2", "null":
		if qos == "1" || qos == "2" {
			p.QoS = qos[0] - '0'
		}
	default:
		return fmt.Errorf("invalid qos %q: valid values are {0|1|2}", qos)
	}
	switch retain {
	case "", "true", "false", "null":
		p.Retain = retain == "true"
	default:
		return fmt.Errorf("invalid retain %q: valid values are {true|false}", retain)
	}
	if topic.IsReserved(p.Topic) && !strings.HasPrefix(p.Topic, session.DelayPrefix) {
		return ErrReserved
	}
	if err := topic.ValidateName(p.Topic, 0); err != nil {
		return fmt.Errorf("topic: %w", err)
	}
	texts := []string{p.Topic, p.ClientID, p.Username}
	for _, u := range p.User {
		texts = append(texts, u.Name, u.Value)
	}
	return checkTexts(texts...)
}

func checkTexts(texts ...string) error {
	for _, text := range texts {
		if len(text) > topic.MaxLength || !utf8.ValidString(text) || strings.Contains(text, "\x00") {
			return fmt.Errorf("%.40q is not a valid MQTT string: it must be UTF-8 without NUL, and at most 65535 bytes long", text)
		}
	}
	return nil
}

// parseProperties reads a list of objects, each member of which is a user property.
func (p *Publication) parseProperties(text []byte) error {
	var list []map[string]string
	if err := json.Unmarshal(text, &list); err != nil {
		return errors.New(`user_properties must be a list of objects with string values, such as [{"name":"value"}]`)
	}
	for _, properties := range list {
		for _, name := range slices.Sorted(maps.Keys(properties)) {
			p.User = append(p.User, message.UserProperty{Name: name, Value: properties[name]})
		}
	}
	return nil
}
