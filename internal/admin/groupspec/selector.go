package groupspec

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// Selector has the fields with which a request selects dead letters. A nil field is no condition.
type Selector struct {
	ID, Reason, Outcome, MessageTopic *string
	Since, Until                      *timestamppb.Timestamp
}

// IsEmpty reports whether s selects all dead letters.
func (s Selector) IsEmpty() bool { return s == Selector{} }

// ToSelection returns the conditions, or a *groupinfo.FieldError. It refuses empty values, so that an unset variable in a script
// does not select all dead letters.
func (s Selector) ToSelection() (out groupinfo.Selection, _ error) {
	err := copyTexts("dead letters", textField{"id", s.ID, &out.ID}, textField{"reason", s.Reason, &out.Reason},
		textField{"outcome", s.Outcome, &out.Outcome}, textField{"message_topic", s.MessageTopic, &out.Topic})
	if err != nil {
		return out, err
	}
	for _, f := range []struct {
		key  string
		from *timestamppb.Timestamp
		to   *time.Time
	}{{"since", s.Since, &out.Since}, {"until", s.Until, &out.Until}} {
		if f.from == nil {
			continue
		}
		if !f.from.IsValid() || f.from.GetSeconds() < 0 {
			return out, &groupinfo.FieldError{Field: f.key, Rule: "must be a time between the years 1970 and 9999"}
		}
		*f.to = f.from.AsTime()
	}
	return out, out.Validate()
}

// textField is a condition of a request, and its place in a selection.
type textField struct {
	key      string
	from, to *string
}

// copyTexts copies the conditions that are present, and refuses an empty one. things is the plural for what they select.
func copyTexts(things string, fields ...textField) error {
	for _, f := range fields {
		if f.from == nil {
			continue
		}
		if *f.from == "" {
			return &groupinfo.FieldError{Field: f.key, Rule: "is empty; omit it to select all " + things}
		}
		*f.to = *f.from
	}
	return nil
}

// SelectorText has conditions for dead letters as an operator writes them. An empty value was not given.
type SelectorText struct{ Reason, Outcome, MessageTopic, Since, Until string }

// Parse returns the given conditions, or a *groupinfo.FieldError. ToSelection checks their values.
func (t SelectorText) Parse(now time.Time) (s Selector, err error) {
	if t.Reason != "" {
		s.Reason = &t.Reason
	}
	if t.Outcome != "" {
		s.Outcome = &t.Outcome
	}
	if t.MessageTopic != "" {
		s.MessageTopic = &t.MessageTopic
	}
	if t.Since != "" {
		s.Since, err = parseTime("since", t.Since, now)
	}
	if t.Until != "" && err == nil {
		s.Until, err = parseTime("until", t.Until, now)
	}
	return s, err
}

// parseTime parses the value of since or until, or returns a *groupinfo.FieldError.
func parseTime(key, text string, now time.Time) (*timestamppb.Timestamp, error) {
	m, err := human.ParseMoment(text)
	if err != nil {
		return nil, &groupinfo.FieldError{Field: key, Rule: err.Error()}
	}
	return timestamppb.New(m.Before(now)), nil
}
