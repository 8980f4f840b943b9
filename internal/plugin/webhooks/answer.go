package webhooks

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/plugin/vernemq"
)

// answer is the answer of an endpoint.
type answer struct {
	verdict hook.Verdict
	// text is why it refuses.
	text      string
	modifiers vernemq.Table
	topics    []any
	// keep is how long the answer may be kept.
	keep time.Duration
}

// parseAnswer reads the body of a response.
func parseAnswer(body []byte) (*answer, error) {
	var parsed struct {
		Result    any   `json:"result"`
		Modifiers any   `json:"modifiers"`
		Topics    []any `json:"topics"`
	}
	if err := json.Unmarshal(textfile.Decode(body), &parsed); err != nil {
		return nil, fmt.Errorf("decoding the JSON response: %w", err)
	}
	a := &answer{topics: parsed.Topics}
	switch r := parsed.Result.(type) {
	case string:
		switch r {
		case "ok":
			a.verdict = hook.OK
		case "next":
			return a, nil
		case "error":
			a.verdict, a.text = hook.Refuse, "error"
			return a, nil
		}
	case map[string]any:
		if reason, ok := r["error"]; ok {
			a.verdict, a.text = hook.Refuse, reasonText(reason)
			return a, nil
		}
	}
	if a.verdict != hook.OK {
		return nil, errors.New(`the response must have a "result" of "ok", "next" or {"error": "reason"}`)
	}
	switch m := parsed.Modifiers.(type) {
	case nil:
	case vernemq.Table:
		a.modifiers = m
	case []any:
		if len(m) > 0 { // an empty one is how PHP writes an object without members
			return nil, errors.New(`"modifiers" in the response is a list instead of an object`)
		}
	default:
		return nil, errors.New(`"modifiers" in the response is not an object`)
	}
	return a, nil
}

// reasonText is the reason of a refusal for a log line.
func reasonText(reason any) string {
	text, ok := reason.(string)
	if !ok {
		data, _ := json.Marshal(reason)
		text = string(data)
	}
	const longest = 200
	if len(text) > longest {
		text = strings.ToValidUTF8(text[:longest], "") + "…"
	}
	return text
}

// filters returns the topics that replace those asked for. MQTT 3 hooks have them beside
// the result, those of MQTT 5 among the modifiers; either is understood.
func (a *answer) filters() ([]any, error) {
	topics := a.topics
	for key, v := range a.modifiers {
		list, ok := v.([]any)
		if key != "topics" || !ok {
			return nil, fmt.Errorf("%.100q: the only allowed modifier is \"topics\", and its value must be a list", key)
		}
		topics = list
	}
	return topics, nil
}

// maxAge reads how long a response may be kept: 0 unless Cache-Control has max-age, and
// nothing that forbids it.
func maxAge(h http.Header) time.Duration {
	age := time.Duration(0)
	for _, line := range h.Values("Cache-Control") {
		for directive := range strings.SplitSeq(line, ",") {
			name, value, _ := strings.Cut(strings.ToLower(strings.TrimSpace(directive)), "=")
			switch name {
			case "no-store", "no-cache":
				return 0
			case "max-age":
				seconds, err := strconv.ParseUint(strings.Trim(value, `"`), 10, 31)
				if err != nil || seconds == 0 {
					return 0
				}
				age = time.Duration(seconds) * time.Second
			}
		}
	}
	return age
}
