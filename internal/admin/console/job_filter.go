package console

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// jobFilter has the conditions for jobs as a form has them. An empty field is no condition. Reason and Outcome apply only to dead
// letters, and Key to all other jobs.
type jobFilter struct {
	groupspec.SelectorText
	Key string
}

func readJobFilter(read func(field string) string) jobFilter {
	return jobFilter{
		groupspec.SelectorText{Reason: read("reason"), Outcome: read("outcome"), MessageTopic: read("message_topic"), Since: read("since"), Until: read("until")},
		read("job_key"),
	}
}

// IsSet reports whether the filter has a condition.
func (f jobFilter) IsSet() bool { return f != jobFilter{} }

// Reasons returns the choices for Reason.
func (jobFilter) Reasons() []string { return groupinfo.Reasons() }

// Outcomes returns the choices for Outcome.
func (jobFilter) Outcomes() []string { return groupinfo.Outcomes() }

func (f jobFilter) listParameters() []string {
	return []string{"reason", f.Reason, "outcome", f.Outcome, "message_topic", f.MessageTopic, "since", f.Since, "until", f.Until, "job_key", f.Key}
}

// parseSelector takes a time without a zone for UTC, in which the pages show all times.
func (f jobFilter) parseSelector() (groupspec.Selector, error) {
	for _, text := range []*string{&f.Since, &f.Until} {
		for _, layout := range []string{time.DateTime, "2006-01-02T15:04:05", "2006-01-02 15:04"} {
			if t, err := time.Parse(layout, *text); err == nil {
				*text = t.Format(time.RFC3339Nano)
			}
		}
	}
	return f.Parse(time.Now())
}

// DescribePeriod is for a result of fixTimes.
func (f jobFilter) DescribePeriod() string {
	until, _ := time.Parse(time.RFC3339Nano, f.Until) // fixTimes has written it
	if since, err := time.Parse(time.RFC3339Nano, f.Since); err == nil {
		return "from " + moment(since) + " to " + moment(until)
	}
	return "from before " + moment(until)
}

// fixTimes returns the filter with the times of s, so that a later action applies only to the period that the page has shown.
func (f jobFilter) fixTimes(s groupspec.Selector, shown time.Time) jobFilter {
	if s.Since != nil {
		f.Since = s.Since.AsTime().Format(time.RFC3339Nano)
	}
	if s.Until != nil && s.Until.AsTime().Before(shown) {
		shown = s.Until.AsTime()
	}
	f.Until = shown.UTC().Format(time.RFC3339Nano)
	return f
}

// readSelector returns the conditions of a form, with the period that its page or its question has shown.
func (r *request) readSelector() (groupspec.Selector, error) {
	return r.readShownFilter().parseSelector()
}

func (r *request) readShownFilter() jobFilter {
	filter := readJobFilter(r.formText)
	filter.Since, filter.Until = r.formText(sinceField), r.formText(untilField)
	return filter
}

// optional returns nil for an empty text.
func optional(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}
