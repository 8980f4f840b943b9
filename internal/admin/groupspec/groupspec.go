// Package groupspec converts the settings of a declared group between text, the admin API and the metadata, so that
// commands and manifests accept the same values.
package groupspec

import (
	"cmp"
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/timetext"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// defaultPolicy is the text for a group that follows shared_subscription_policy.
const defaultPolicy = "default"

// The values of on_reject and unconfirmed.
const (
	endDead     = "dead"
	endRetry    = "retry"
	endComplete = "complete"
)

// The values of dead_overflow and unconfirmed_overflow.
const (
	deadStop    = "stop"
	deadDropOld = "drop_old"
	deadInherit = "inherit"
)

// Text has settings as an operator writes them. An empty value was not given.
type Text struct {
	MaxMessages, MaxBytes, Overflow, DeliveryLimit, AckTimeout, MessageExpiry, Window, Policy string
	RetryDelay, MaxRetryDelay, OnReject, Unconfirmed, DeadOverflow, UnconfirmedOverflow       string
	History                                                                                   string
}

// Field describes one setting of a Text.
type Field struct {
	Key, Usage string
	Value      *string
	// Words are the valid values, or nil for a number.
	Words []string
}

// Fields returns the settings in the order in which they are shown.
func (t *Text) Fields() []Field {
	return []Field{
		{"max_messages", "maximum number of jobs on each node; 0 is no limit", &t.MaxMessages, nil},
		{"max_bytes", "maximum size of the jobs on each node, such as 500MB; 0 is no limit", &t.MaxBytes, nil},
		{"overflow", "action at a limit", &t.Overflow, groupinfo.Overflows()},
		{"delivery_limit", "failed deliveries that make a job a dead letter; 0 is no limit", &t.DeliveryLimit, nil},
		{"ack_timeout", "disconnect a member that holds a job for this time; 0 is never", &t.AckTimeout, nil},
		{"message_expiry", "drop a job that has waited for this time; 0 is never", &t.MessageExpiry, nil},
		{"window", "number of jobs that a member may hold; 0 adapts to its speed", &t.Window, nil},
		{"policy", "how a member is chosen", &t.Policy, append(groupinfo.Policies(), defaultPolicy)},
		{"retry_delay", "pause after a job's first failed attempt, which then doubles; 0 is none", &t.RetryDelay, nil},
		{"max_retry_delay", "longest pause between two attempts; 0 is 10m", &t.MaxRetryDelay, nil},
		{"on_reject", "what becomes of a job that a member answers with an error code", &t.OnReject, []string{endDead, endRetry}},
		{"unconfirmed", "what becomes of a job that may not have been done", &t.Unconfirmed, []string{endComplete, endDead}},
		{"dead_overflow", "action at the limit of dead letters, if overflow is refuse", &t.DeadOverflow, []string{deadStop, deadDropOld}},
		{"unconfirmed_overflow", "action for interrupted jobs at the limit of dead letters", &t.UnconfirmedOverflow, []string{deadDropOld, deadInherit}},
		{"history", "keep all messages for this time, such as 7d, instead of delivering them", &t.History, nil},
	}
}

// String lists the given settings.
func (t *Text) String() string {
	var pairs []string
	for _, f := range t.Fields() {
		if *f.Value != "" {
			pairs = append(pairs, f.Key+" "+*f.Value)
		}
	}
	return strings.Join(pairs, ", ")
}

// Parse returns the given settings, or a *groupinfo.FieldError. Apply checks their ranges.
func (t *Text) Parse() (s *pb.GroupSettings, err error) {
	number := func(key, text, form string, parse func(string) (int64, bool)) *int64 {
		if text == "" {
			return nil
		}
		n, ok := parse(text)
		if !ok && err == nil {
			err = &groupinfo.FieldError{Field: key, Rule: "must be " + form}
		}
		return &n
	}
	count := func(key, text string) *int64 { return number(key, text, "a whole number, or 0", ParseCount) }
	timeOf := func(key, text string, parse func(string) (time.Duration, error)) *durationpb.Duration {
		if text == "" {
			return nil
		}
		d, parseErr := parse(text)
		switch {
		case err != nil:
		case errors.Is(parseErr, timetext.ErrNoUnit):
			err = &groupinfo.FieldError{Field: key, Rule: parseErr.Error()}
		case parseErr != nil || d < 0:
			err = &groupinfo.FieldError{Field: key, Rule: "must be a duration such as 30s or 7d, or 0"}
		}
		return durationpb.New(d)
	}
	// Only the times that end no job may be a bare number.
	duration := func(key, text string) *durationpb.Duration { return timeOf(key, text, timetext.ParseDuration) }
	pause := func(key, text string) *durationpb.Duration { return timeOf(key, text, timetext.ParseSeconds) }
	s = &pb.GroupSettings{
		MaxMessages: count("max_messages", t.MaxMessages), MaxBytes: number("max_bytes", t.MaxBytes, "a size such as 500MB, or 0", config.ParseSize),
		DeliveryLimit: count("delivery_limit", t.DeliveryLimit), Window: count("window", t.Window),
		AckTimeout: duration("ack_timeout", t.AckTimeout), MessageExpiry: duration("message_expiry", t.MessageExpiry),
		RetryDelay: pause("retry_delay", t.RetryDelay), MaxRetryDelay: pause("max_retry_delay", t.MaxRetryDelay),
		History: duration("history", t.History),
	}
	if t.OnReject != "" {
		s.OnReject = new(t.OnReject)
	}
	if t.Unconfirmed != "" {
		s.Unconfirmed = new(t.Unconfirmed)
	}
	if t.DeadOverflow != "" {
		s.DeadOverflow = new(t.DeadOverflow)
	}
	if t.UnconfirmedOverflow != "" {
		s.UnconfirmedOverflow = new(t.UnconfirmedOverflow)
	}
	if t.Overflow != "" {
		s.Overflow = new(t.Overflow)
	}
	if t.Policy == defaultPolicy {
		s.Policy = new("")
	} else if t.Policy != "" {
		s.Policy = new(t.Policy)
	}
	return s, err
}

// groupedDigits matches a number as the console prints it.
var groupedDigits = regexp.MustCompile(`^\d{1,3}(,\d{3})+$`)

// ParseCount reads a number that is not negative, such as 50000 or 50,000.
func ParseCount(text string) (int64, bool) {
	if groupedDigits.MatchString(text) {
		text = strings.ReplaceAll(text, ",", "")
	}
	n, err := strconv.ParseInt(text, 10, 64)
	return n, err == nil && n >= 0
}

// Format returns the text of a group's settings. It omits those that are off.
func Format(s *pb.GroupSettings) *Text {
	count := func(n int64) string { return strings.TrimPrefix(strconv.FormatInt(n, 10), "0") }
	duration := func(d *durationpb.Duration) string { return strings.TrimPrefix(d.AsDuration().String(), "0s") }
	size, units := s.GetMaxBytes(), []string{"", "KB", "MB", "GB"}
	for size > 0 && size%1024 == 0 && len(units) > 1 {
		size, units = size/1024, units[1:]
	}
	if s.GetHistory() != nil {
		return &Text{MaxMessages: count(s.GetMaxMessages()), MaxBytes: count(size) + units[0], History: FormatDays(s.GetHistory().AsDuration())}
	}
	return &Text{
		MaxMessages: count(s.GetMaxMessages()), MaxBytes: count(size) + units[0], Overflow: s.GetOverflow(),
		DeliveryLimit: strconv.FormatInt(s.GetDeliveryLimit(), 10), AckTimeout: duration(s.GetAckTimeout()),
		MessageExpiry: duration(s.GetMessageExpiry()), Window: count(s.GetWindow()), Policy: s.GetPolicy(),
		RetryDelay: duration(s.GetRetryDelay()), MaxRetryDelay: duration(s.GetMaxRetryDelay()),
		// A manifest omits these keys while they have their zero values.
		OnReject: strings.TrimPrefix(s.GetOnReject(), endDead), Unconfirmed: strings.TrimPrefix(s.GetUnconfirmed(), endComplete),
		DeadOverflow:        strings.TrimPrefix(s.GetDeadOverflow(), deadStop),
		UnconfirmedOverflow: strings.TrimPrefix(s.GetUnconfirmedOverflow(), deadInherit),
	}
}

// FormatAll is Format with a value for every setting that applies to the group.
func FormatAll(s *pb.GroupSettings) *Text {
	t := Format(s)
	if t.History != "" {
		t.MaxMessages, t.MaxBytes = cmp.Or(t.MaxMessages, "0"), cmp.Or(t.MaxBytes, "0")
		return t
	}
	t.Policy, t.OnReject, t.Unconfirmed = cmp.Or(t.Policy, defaultPolicy), cmp.Or(t.OnReject, endDead), cmp.Or(t.Unconfirmed, endComplete)
	t.DeadOverflow, t.UnconfirmedOverflow = cmp.Or(t.DeadOverflow, deadStop), cmp.Or(t.UnconfirmedOverflow, deadInherit)
	for _, f := range t.Fields() {
		if f.Words == nil && f.Value != &t.History {
			*f.Value = cmp.Or(*f.Value, "0")
		}
	}
	return t
}

// ToProto returns all settings of a declaration.
func ToProto(d *groupinfo.Declaration) *pb.GroupSettings {
	onReject, unconfirmed, deadOverflow := endDead, endComplete, deadStop
	if d.DropsOldDead {
		deadOverflow = deadDropOld
	}
	if d.RetriesRejected {
		onReject = endRetry
	}
	if d.BuriesUnconfirmed {
		unconfirmed = endDead
	}
	unconfirmedOverflow := deadInherit
	if d.DropsOldUnconfirmed {
		unconfirmedOverflow = deadDropOld
	}
	var history *durationpb.Duration
	if d.IsHistory() {
		history = durationpb.New(d.History)
	}
	return &pb.GroupSettings{
		MaxMessages: new(d.MaxMessages), MaxBytes: new(d.MaxBytes), Overflow: new(string(d.Overflow)), DeliveryLimit: new(int64(d.DeliveryLimit)),
		AckTimeout: durationpb.New(d.AckTimeout), MessageExpiry: durationpb.New(d.MessageExpiry), Window: new(int64(d.Window)),
		Policy: new(d.Policy), Paused: new(d.Paused),
		RetryDelay: durationpb.New(d.RetryDelay), MaxRetryDelay: durationpb.New(d.MaxRetryDelay), OnReject: &onReject, Unconfirmed: &unconfirmed,
		DeadOverflow: &deadOverflow, UnconfirmedOverflow: &unconfirmedOverflow, History: history,
	}
}

// Apply returns d with the settings that are present in changes, or a *groupinfo.FieldError.
func Apply(d groupinfo.Declaration, changes *pb.GroupSettings) (groupinfo.Declaration, error) {
	if d.IsHistory() || changes.GetHistory() != nil {
		return applyToHistory(d, changes)
	}
	s := ToProto(&d)
	proto.Merge(s, changes)
	d = groupinfo.Declaration{
		Key: d.Key, Sink: d.Sink, Retirement: d.Retirement,
		MaxMessages: s.GetMaxMessages(), MaxBytes: s.GetMaxBytes(), Overflow: groupinfo.Overflow(s.GetOverflow()),
		DeliveryLimit: int(s.GetDeliveryLimit()), Window: int(s.GetWindow()), Policy: s.GetPolicy(), Paused: s.GetPaused(),
		RetriesRejected: s.GetOnReject() == endRetry, BuriesUnconfirmed: BuriesUnconfirmed(s), DropsOldDead: s.GetDeadOverflow() == deadDropOld,
		DropsOldUnconfirmed: s.GetUnconfirmedOverflow() == deadDropOld,
		// Merge combines the seconds and nanoseconds of two durations, and ignores 0.
		AckTimeout:    cmp.Or(changes.GetAckTimeout(), s.GetAckTimeout()).AsDuration(),
		MessageExpiry: cmp.Or(changes.GetMessageExpiry(), s.GetMessageExpiry()).AsDuration(),
		RetryDelay:    cmp.Or(changes.GetRetryDelay(), s.GetRetryDelay()).AsDuration(),
		MaxRetryDelay: cmp.Or(changes.GetMaxRetryDelay(), s.GetMaxRetryDelay()).AsDuration(),
	}
	switch {
	case !d.RetriesRejected && s.GetOnReject() != endDead:
		return d, &groupinfo.FieldError{Field: "on_reject", Rule: "must be dead or retry"}
	case !d.BuriesUnconfirmed && s.GetUnconfirmed() != endComplete:
		return d, &groupinfo.FieldError{Field: "unconfirmed", Rule: "must be complete or dead"}
	case !d.DropsOldDead && s.GetDeadOverflow() != deadStop:
		return d, &groupinfo.FieldError{Field: "dead_overflow", Rule: "must be stop or drop_old"}
	case !d.DropsOldUnconfirmed && s.GetUnconfirmedOverflow() != deadInherit:
		return d, &groupinfo.FieldError{Field: "unconfirmed_overflow", Rule: "must be drop_old or inherit"}
	}
	return d, d.Validate()
}

// BuriesUnconfirmed reports whether the settings have unconfirmed=dead.
func BuriesUnconfirmed(s *pb.GroupSettings) bool { return s.GetUnconfirmed() == endDead }

// Named is a request or response that names a group.
type Named interface {
	GetName() string
	GetTopic() string
	GetMountpoint() string
}

// KeyOf returns the key in a message. In a request it may be incomplete; see Selects.
func KeyOf(n Named) groupinfo.Key {
	return groupinfo.Key{Mountpoint: n.GetMountpoint(), Name: n.GetName(), Filter: n.GetTopic()}
}

// Selects reports whether the key of a request matches a group. Empty fields match everything, except that a name and a topic
// always identify one group. Otherwise a repeated command could go on to a group in another mountpoint.
func Selects(request, k groupinfo.Key) bool {
	return (request.Name == "" || request.Name == k.Name) && (request.Filter == "" || request.Filter == k.Filter) &&
		(request.Mountpoint == k.Mountpoint || request.Mountpoint == "" && request.Filter == "")
}
