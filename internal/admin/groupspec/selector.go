package groupspec

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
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

// JobSelector has the fields with which a request selects jobs. A nil field is no condition.
type JobSelector struct {
	ID, Key, State, MessageTopic *string
	Since, Until                 *timestamppb.Timestamp
	// AllowedTopics is only checked, because its effect depends on the call.
	AllowedTopics []string
}

// ToSelection returns the conditions, or a *groupinfo.FieldError. states are those that the call can select. Like Selector.ToSelection, it
// refuses empty values.
func (s JobSelector) ToSelection(states []groupinfo.JobState) (out groupinfo.JobSelection, err error) {
	var id, state string
	err = copyTexts("jobs", textField{"id", s.ID, &id}, textField{"job_key", s.Key, &out.Key}, textField{"state", s.State, &state},
		textField{"message_topic", s.MessageTopic, &out.Topic})
	if err != nil {
		return out, err
	}
	if slices.ContainsFunc(s.AllowedTopics, func(filter string) bool { return topic.ValidateFilter(filter, 0) != nil }) {
		return out, &groupinfo.FieldError{Field: "allowed_topics", Rule: "must be valid topic filters"}
	}
	shared, err := Selector{MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until}.ToSelection()
	if err != nil {
		return out, err
	}
	out.Since, out.Until, out.State = shared.Since, shared.Until, groupinfo.JobState(state)
	if state != "" && !slices.Contains(states, out.State) {
		return out, &groupinfo.FieldError{Field: "state", Rule: "must be one of " + strings.Join(NameStates(states), ", ")}
	}
	isValid := true
	if id != "" {
		out.ID, isValid = message.ParseJobID(strings.TrimSpace(id))
	}
	if !isValid || id != "" && out.ID == (message.JobID{}) { // the zero value would select all jobs
		return out, &groupinfo.FieldError{Field: "id", Rule: fmt.Sprintf("must be the ID of a job, which has 32 hexadecimal digits, and not %.80q", id)}
	}
	return out, nil
}

// NameStates returns the words for some states.
func NameStates(states []groupinfo.JobState) (names []string) {
	for _, state := range states {
		names = append(names, string(state))
	}
	return names
}

// CancelledStates returns the states that a cancellation can select.
func CancelledStates() []groupinfo.JobState {
	return []groupinfo.JobState{groupinfo.JobDelayed, groupinfo.JobWaiting, groupinfo.JobAssigned, groupinfo.JobRetrying}
}

// RetriedStates returns the states that a retry can select.
func RetriedStates() []groupinfo.JobState {
	return []groupinfo.JobState{groupinfo.JobRetrying, groupinfo.JobAssigned, groupinfo.JobDead}
}
