package groupspec

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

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
