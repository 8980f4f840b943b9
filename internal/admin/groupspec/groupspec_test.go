package groupspec

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// newText returns the settings that are given as key=value.
func newText(settings ...string) *Text {
	t := &Text{}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		t.Set(key, value)
	}
	return t
}

func TestRetrySettings(t *testing.T) {
	const defaults = "overflow refuse, delivery_limit 20"
	d := groupinfo.NewDeclaration(groupinfo.Key{Name: "g", Filter: "jobs"})
	for _, step := range []struct {
		change *Text
		want   string // the settings, or the error
	}{
		{newText("on_reject=dead", "unconfirmed=complete"), defaults},
		{newText("retry_delay=1.5s", "max_retry_delay=1m"), defaults + ", retry_delay 1.5s, max_retry_delay 1m0s"},
		{newText("retry_delay=2s", "on_reject=retry"), defaults + ", retry_delay 2s, max_retry_delay 1m0s, on_reject retry"},
		{newText("retry_delay=2m"), "max_retry_delay must not be shorter than the retry delay"},
		{newText("retry_delay=1us"), "retry_delay must be a whole number of milliseconds, or 0"},
		{newText("retry_delay=-1s"), "retry_delay must be a duration such as 30s or 7d, or 0"},
		{newText("on_reject=complete"), "on_reject must be dead or retry"},
		{newText("unconfirmed=retry"), "unconfirmed must be complete or dead"},
		{newText("retry_delay=0", "max_retry_delay=0", "unconfirmed=dead"), defaults + ", on_reject retry, unconfirmed dead"},
	} {
		var next groupinfo.Declaration
		var got string
		settings, err := step.change.Parse()
		if err == nil {
			next, err = Apply(d, settings)
		}
		if err != nil {
			got = err.Error()
		} else {
			d, got = next, Format(ToProto(&next)).String()
		}
		if got != step.want {
			t.Errorf("%s: got %q, want %q", step.change, got, step.want)
		}
	}
}

func TestInvalidSelectors(t *testing.T) {
	now := timestamppb.Now()
	for want, s := range map[string]Selector{
		"id is empty":                         {ID: new("")},
		"reason is empty":                     {Reason: new("")},
		"message_topic is empty":              {MessageTopic: new("")},
		"reason must be one of":               {Reason: new("tired")},
		"message_topic is not a valid filter": {MessageTopic: new("a/#/b")},
		"message_topic must be the filter":    {MessageTopic: new("$share/g/a")},
		"until must be later than since":      {Since: now, Until: now},
		"until must be a time":                {Until: timestamppb.New(time.Time{})}, // it would select everything
	} {
		if _, err := s.ToSelection(); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestParseTime(t *testing.T) {
	now := time.Date(2026, 5, 17, 8, 0, 0, 0, time.UTC)
	for text, age := range map[string]time.Duration{"90m": 90 * time.Minute, "2d": 48 * time.Hour, "2026-05-17T09:00:00+02:00": time.Hour} {
		if got, err := parseTime("since", text, now); err != nil || now.Sub(got.AsTime()) != age {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "0", "-1h", "yesterday"} {
		if got, err := parseTime("since", text, now); err == nil {
			t.Errorf("%q was read as %v", text, got)
		}
	}
}
