package groupinfo

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// ValidateNew returns a *FieldError if no worker could subscribe to a valid key. It applies only to new declarations, so that
// stored ones can still be loaded, changed and deleted. maxDepth is the value of topic_max_depth.
func (k Key) ValidateNew(maxDepth int) error {
	if topic.HasQueuePrefix(k.Filter) {
		name, filter, _ := strings.Cut(k.Filter, "/")
		return &FieldError{Field: "topic", Rule: fmt.Sprintf("must be the filter without $queue/; for workers that subscribe to %.200q, use name=%s topic=%.200s",
			k.Filter, human.ShellQuote(name), human.ShellQuote(filter))}
	}
	if topic.ValidateFilter(k.Filter, maxDepth) != nil {
		return &FieldError{Field: "topic", Rule: fmt.Sprintf("has more than %d levels, so no worker could subscribe; shorten it, or raise topic_max_depth", maxDepth)}
	}
	return nil
}

// HasFilters reports whether s has a condition other than the ID.
func (s Selection) HasFilters() bool {
	return s.Reason != "" || s.Outcome != "" || s.Topic != "" || !s.Since.IsZero() || !s.Until.IsZero() || s.Job != JobSelection{}
}

// Validate returns a *FieldError if a condition is invalid.
func (s Selection) Validate() error {
	switch filterErr := topic.ValidateFilter(s.Topic, 0); {
	case s.Reason != "" && !slices.Contains(Reasons(), s.Reason):
		return &FieldError{Field: "reason", Rule: "must be one of " + strings.Join(Reasons(), ", ")}
	case s.Outcome != "" && !slices.Contains(Outcomes(), s.Outcome):
		return &FieldError{Field: "outcome", Rule: "must be one of " + strings.Join(Outcomes(), ", ")}
	case s.Topic != "" && filterErr != nil:
		return &FieldError{Field: "message_topic", Rule: fmt.Sprintf("is not a valid filter: %v", filterErr)}
	case topic.IsShared(s.Topic) || topic.HasQueuePrefix(s.Topic):
		return &FieldError{Field: "message_topic", Rule: "must be the filter without $share/NAME/ or $queue/"}
	case !s.Until.IsZero() && !s.Since.Before(s.Until):
		return &FieldError{Field: "until", Rule: "must be later than since"}
	}
	return nil
}
