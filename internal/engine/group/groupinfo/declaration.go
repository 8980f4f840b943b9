// Package groupinfo has the types that describe shared groups. The delivery engine, the metadata and the admin API all use
// them, so the package depends on none of these.
package groupinfo

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/base/jsonfield"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// Key identifies a group. Its members subscribe to $share/Name/Filter.
type Key struct{ Mountpoint, Name, Filter string }

// Subscription returns the filter that members subscribe to.
func (k Key) Subscription() string { return "$share/" + k.Name + "/" + k.Filter }

// String names the group for operators.
func (k Key) String() string {
	if k.Mountpoint == "" {
		return k.Subscription()
	}
	return k.Subscription() + " in mountpoint " + k.Mountpoint
}

// Compare orders keys by mountpoint, name and filter.
func (k Key) Compare(o Key) int {
	return cmp.Or(strings.Compare(k.Mountpoint, o.Mountpoint), strings.Compare(k.Name, o.Name), strings.Compare(k.Filter, o.Filter))
}

// Overflow is the action that a full partition takes when a job arrives.
type Overflow string

// The values of Overflow.
const (
	// Refuse does not acknowledge the PUBLISH.
	Refuse Overflow = "refuse"
	// DropNew acknowledges the new job and drops it.
	DropNew Overflow = "drop_new"
	// DropOld drops the oldest waiting job.
	DropOld Overflow = "drop_old"
)

// Overflows returns the names of all values of Overflow.
func Overflows() []string { return []string{string(Refuse), string(DropNew), string(DropOld)} }

// Policies returns the values of the setting shared_subscription_policy.
func Policies() []string {
	return []string{"prefer_local", "random", "local_only", "prefer_online_before_local", "by_topic"}
}

// Declaration is a group that an operator has added. It collects jobs even without members. A limit of 0 is off.
type Declaration struct {
	Key
	// MaxMessages and MaxBytes limit each node's partition.
	MaxMessages, MaxBytes int64
	Overflow              Overflow
	// DeliveryLimit is the number of failed deliveries after which a job becomes a dead letter.
	DeliveryLimit int
	// AckTimeout is the time in which a member must acknowledge a job.
	AckTimeout time.Duration
	// MessageExpiry is the longest time that a job waits.
	MessageExpiry time.Duration
	// Window is the number of jobs that a member may hold. With 0 it adapts to the member's speed.
	Window int
	// Policy replaces shared_subscription_policy, unless it is empty.
	Policy string
	// Paused: the group accepts jobs, but sends none.
	Paused bool
	// RetryDelay is the pause after the first failed attempt. It doubles with each further one.
	RetryDelay time.Duration
	// MaxRetryDelay limits the pause. 0 stands for DefaultMaxRetryDelay, or for RetryDelay if that is longer.
	MaxRetryDelay time.Duration
	// RetriesRejected (on-reject=retry): an error code in an acknowledgement is a failed attempt, and does not end the job.
	RetriesRejected bool
	// BuriesUnconfirmed (unconfirmed=dead): an unconfirmed job becomes a dead letter. See Counters.Unconfirmed.
	BuriesUnconfirmed bool
	// DropsOldDead (dead-overflow=drop_old): the oldest dead letters are deleted at their limit, even if Overflow is Refuse.
	DropsOldDead bool
	// DropsOldUnconfirmed (unconfirmed-overflow=drop_old): the dead letters of interrupted jobs use only the room that others leave.
	DropsOldUnconfirmed bool
	// KeyWindow is the time within which a second job with the same key and topic is a repeat. 0 stands for DefaultKeyWindow.
	KeyWindow time.Duration
	// KeyField is a placeholder for the field of a JSON payload that is the key of a job without the property job-key, or "".
	KeyField string
	// History is the time for which a history keeps its messages, and 0 for any other group.
	History time.Duration
	// Sink is the zero value unless the broker delivers the jobs itself.
	Sink Sink
	// Retirement is the zero value unless the group was pruned or has got another topic.
	Retirement Retirement
}

// DefaultDeliveryLimit also limits the retries that a member asks for in a group that is not declared.
const DefaultDeliveryLimit = 20

// DefaultMaxRetryDelay applies if Declaration.MaxRetryDelay is 0.
const DefaultMaxRetryDelay = 10 * time.Minute

// DefaultKeyWindow applies if Declaration.KeyWindow is 0.
const DefaultKeyWindow = 24 * time.Hour

// ChooseKeyWindow returns the KeyWindow that applies. d may be nil.
func (d *Declaration) ChooseKeyWindow() time.Duration {
	if d == nil || d.KeyWindow == 0 {
		return DefaultKeyWindow
	}
	return d.KeyWindow
}

// ParseKeyField returns nil if d is nil, or has no valid KeyField.
func (d *Declaration) ParseKeyField() jsonfield.Path {
	if d == nil || d.KeyField == "" {
		return nil
	}
	return jsonfield.ParsePlaceholder(d.KeyField)
}

// HasRetries reports whether the group pauses between attempts, or retries rejected jobs.
func (d *Declaration) HasRetries() bool { return d.RetryDelay > 0 || d.RetriesRejected }

// ChoosePolicy returns the policy for a job whose publisher has the given one. d is nil for a group that is not declared.
func (d *Declaration) ChoosePolicy(ofPublisher string) string {
	if d == nil {
		return ofPublisher
	}
	return cmp.Or(d.Policy, ofPublisher)
}

// PauseAfter returns the time that a job waits after a number of failed attempts.
func (d *Declaration) PauseAfter(failures int) time.Duration {
	longest := cmp.Or(d.MaxRetryDelay, max(DefaultMaxRetryDelay, d.RetryDelay))
	doublings := max(failures-1, 0)
	if d.RetryDelay > longest>>doublings {
		return longest
	}
	return d.RetryDelay << doublings
}

// NewDeclaration returns the defaults that all groups and sinks share. Packages groupspec and sinkspec add their own.
func NewDeclaration(k Key) Declaration {
	return Declaration{Key: k, Overflow: Refuse, DeliveryLimit: DefaultDeliveryLimit}
}

// FromMillis converts a stored duration. It exists for the state machine, which may not import package time.
func FromMillis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

// FieldError reports an invalid field of a declaration.
type FieldError struct{ Field, Rule string }

// Error implements error.
func (e *FieldError) Error() string { return e.Field + " " + e.Rule }

// Validate returns a *FieldError if a field is invalid.
func (d Declaration) Validate() error {
	isText := func(s string) bool {
		return utf8.ValidString(s) && !strings.Contains(s, "\x00") && len(s) <= topic.MaxLength
	}
	isTime := func(t time.Duration) bool { return t >= 0 && t%time.Millisecond == 0 }
	const textRule, timeRule = "must be UTF-8 text of at most 65535 bytes without U+0000", "must be a whole number of milliseconds, or 0"
	filterErr := cmp.Or(topic.ValidateFilter(d.Filter, 0), topic.ValidateFilter(d.Subscription(), 0))
	for _, c := range []struct {
		isValid     bool
		field, rule string
	}{
		{isText(d.Mountpoint), "mountpoint", textRule},
		{isText(d.Name), "name", textRule},
		{d.Name != "" && !strings.ContainsAny(d.Name, "/+#"), "name", "must not be empty or contain /, + or #"},
		{isText(d.Filter), "topic", textRule},
		{!topic.IsShared(d.Filter), "topic", "must be the filter without $share/NAME/"},
		{filterErr == nil, "topic", fmt.Sprintf("is not a valid filter: %v", filterErr)},
		{d.MaxMessages >= 0, "max_messages", "must not be negative"},
		{d.MaxBytes >= 0, "max_bytes", "must not be negative"},
		{slices.Contains(Overflows(), string(d.Overflow)), "overflow", "must be one of " + strings.Join(Overflows(), ", ")},
		{d.DeliveryLimit >= 0 && d.DeliveryLimit <= math.MaxUint16, "delivery_limit", "must be between 0 and 65535"},
		{isTime(d.AckTimeout), "ack_timeout", timeRule},
		// An outage of the target would otherwise use up the attempts of the jobs.
		{d.AckTimeout == 0 || !d.IsSink(), "ack_timeout", "must be 0 for a sink, whose own timeout limits each write"},
		{isTime(d.MessageExpiry), "message_expiry", timeRule},
		{isTime(d.KeyWindow), "key_window", timeRule},
		{
			d.KeyField == "" || isText(d.KeyField) && d.ParseKeyField() != nil, "key_field",
			"must name a field of the payload, such as ${payload.order.id}, or be none; in a shell, put it in single quotes",
		},
		{isTime(d.History), "history", timeRule},
		{!d.IsHistory() || !d.IsSink(), "history", "does not apply to a sink"},
		{isTime(d.RetryDelay), "retry_delay", timeRule},
		{isTime(d.MaxRetryDelay), "max_retry_delay", timeRule},
		{d.MaxRetryDelay == 0 || d.MaxRetryDelay >= d.RetryDelay, "max_retry_delay", "must not be shorter than the retry delay"},
		{d.Window >= 0 && d.Window <= math.MaxUint16, "window", "must be between 0 and 65535"},
		{d.Policy == "" || slices.Contains(Policies(), d.Policy), "policy", "must be one of " + strings.Join(Policies(), ", ")},
	} {
		if !c.isValid {
			return &FieldError{Field: c.field, Rule: c.rule}
		}
	}
	return nil
}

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

// Retirement describes a declaration that an operator no longer wants. The declaration stays until its group has no jobs, dead
// letters or members, because a group without a declaration would drop its jobs.
type Retirement struct {
	IsRetired bool
	// NewFilter is the filter of the group of the same name that succeeds this one. It is empty if the group was pruned.
	NewFilter string
}

// IsRetired reports whether the group only keeps the jobs that it has.
func (d *Declaration) IsRetired() bool { return d != nil && d.Retirement.IsRetired }

// IsActive reports whether the group is declared and collects jobs.
func (d *Declaration) IsActive() bool { return d != nil && !d.Retirement.IsRetired }

// Successor returns the key that the group has had since its topic was changed.
func (d *Declaration) Successor() (k Key, ok bool) {
	if !d.IsRetired() || d.Retirement.NewFilter == "" {
		return Key{}, false
	}
	return Key{Mountpoint: d.Mountpoint, Name: d.Name, Filter: d.Retirement.NewFilter}, true
}

// Retire returns the retired form of d, which has no sink and therefore no secrets. newFilter may be empty.
func (d Declaration) Retire(newFilter string) *Declaration {
	d.Sink, d.Retirement = Sink{}, Retirement{IsRetired: true, NewFilter: newFilter}
	return &d
}

// RetireForTopic returns the declarations to store, besides the new one, when the group k gets another filter. They include those
// of its earlier topics, so that a successor is never retired in favor of a third group.
func RetireForTopic(all []*Declaration, k Key, newFilter string) (retired []*Declaration) {
	for _, d := range all {
		if successor, _ := d.Successor(); d.Key == k || successor == k && d.Filter != newFilter {
			retired = append(retired, d.Retire(newFilter))
		}
	}
	return retired
}

// KeepActive removes the retired declarations from a list.
func KeepActive(all []*Declaration) []*Declaration {
	return slices.DeleteFunc(all, (*Declaration).IsRetired)
}
