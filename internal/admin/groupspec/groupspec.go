// Package groupspec reads, shows and changes the settings of a declared group, so that commands and manifests accept the same
// values. The settings themselves are in the table of package groupsetting.
package groupspec

import (
	"slices"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/groupsetting"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// ToProto returns all settings of a declaration.
func ToProto(d *groupinfo.Declaration) *pb.GroupSettings { return groupsetting.Describe(d) }

// Apply returns d with the settings that are present in changes, or a *groupinfo.FieldError.
func Apply(d groupinfo.Declaration, changes *pb.GroupSettings) (groupinfo.Declaration, error) {
	if d.IsHistory() || changes.GetHistory() != nil {
		return applyToHistory(d, changes)
	}
	if err := mergeSettings(&d, changes, func(groupsetting.Setting) bool { return true }); err != nil {
		return d, err
	}
	return d, d.Validate()
}

func mergeSettings(d *groupinfo.Declaration, changes *pb.GroupSettings, isIncluded func(groupsetting.Setting) bool) error {
	for _, s := range groupsetting.Bind(d, changes, nil) {
		if !isIncluded(s) {
			continue
		}
		if err := s.Merge(); err != nil {
			return err
		}
	}
	return nil
}

// BuriesUnconfirmed reports whether the settings have unconfirmed=dead.
func BuriesUnconfirmed(s *pb.GroupSettings) bool { return s.GetUnconfirmed() == "dead" }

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

// defaultRetryDelay makes the default number of attempts last for almost two hours.
const defaultRetryDelay = time.Second

// FillDefaults makes d keep the jobs that may not have been done, except where the given settings say otherwise.
//
// former is the declaration that an entry of a manifest replaces, or nil. If it has an omitted setting turned off, that setting stays
// off, because the exports of releases before 0.7 omit it.
func FillDefaults(d *groupinfo.Declaration, given *pb.GroupSettings, former *groupinfo.Declaration) {
	if d.IsHistory() {
		return
	}
	if given.GetRetryDelay() == nil && (former == nil || former.RetryDelay > 0) {
		d.RetryDelay = defaultRetryDelay
		if d.MaxRetryDelay > 0 {
			d.RetryDelay = min(d.RetryDelay, d.MaxRetryDelay)
		}
	}
	if given.GetUnconfirmed() == "" && (former == nil || former.BuriesUnconfirmed) {
		d.BuriesUnconfirmed = true
	}
}

// FormatForManifest is Format with the settings that FillDefaults would otherwise turn on in another cluster.
func FormatForManifest(s *pb.GroupSettings) *Text { return Format(s, "retry_delay", "unconfirmed") }

// FindScope returns the kind of group whose settings are shown. A sink shows the same ones as a group of workers.
func FindScope(s *pb.GroupSettings) groupsetting.Scope {
	if s.GetHistory() != nil {
		return groupsetting.Histories
	}
	return groupsetting.Workers
}

// applyToHistory is Apply for a declaration that is or becomes a history. It accepts the other settings with the values that ToProto
// reports for them, so that a program can send back the settings that it has read.
func applyToHistory(former groupinfo.Declaration, changes *pb.GroupSettings) (groupinfo.Declaration, error) {
	d := groupinfo.NewHistory(former.Key, 0)
	d.Sink, d.Retirement = former.Sink, former.Retirement
	isOfHistory := func(s groupsetting.Setting) bool { return s.Scope.Has(groupsetting.Histories) }
	for _, settings := range []*pb.GroupSettings{ToProto(&former), changes} {
		if err := mergeSettings(&d, settings, isOfHistory); err != nil {
			return d, err
		}
	}
	if d.History < time.Second {
		return d, &groupinfo.FieldError{Field: "history", Rule: `must be at least one second; to end a history, use "group delete"`}
	}
	fixed, given := ToProto(&d).ProtoReflect(), changes.ProtoReflect()
	for fields, i := given.Descriptor().Fields(), 0; i < fields.Len(); i++ {
		if f := fields.Get(i); given.Has(f) && !given.Get(f).Equal(fixed.Get(f)) {
			return d, &groupinfo.FieldError{Field: string(f.Name()), Rule: "does not apply to a history, which has only max_messages and max_bytes"}
		}
	}
	return d, d.Validate()
}

// Text has settings as an operator writes them, one for each row of the table. An empty value was not given.
type Text [groupsetting.Count]string

// Field describes one setting of a Text.
type Field struct {
	Key, Usage string
	Value      *string
	// Words are the valid values, or nil for a number.
	Words []string
	Scope groupsetting.Scope
}

// Fields returns the settings that an operator can write, in the order in which they are shown.
func (t *Text) Fields() []Field {
	fields := make([]Field, 0, groupsetting.Count)
	for i, s := range groupsetting.Bind(nil, nil, nil) {
		if s.Scope != 0 {
			fields = append(fields, Field{Key: s.Key, Usage: s.Usage, Value: &t[i], Words: s.Words, Scope: s.Scope})
		}
	}
	return fields
}

// Set gives a setting a value. It panics if the table has no such key.
func (t *Text) Set(key, value string) {
	fields := t.Fields()
	*fields[slices.IndexFunc(fields, func(f Field) bool { return f.Key == key })].Value = value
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
func (t *Text) Parse() (*pb.GroupSettings, error) {
	given := &pb.GroupSettings{}
	for i, s := range groupsetting.Bind(nil, given, nil) {
		if t[i] == "" {
			continue
		}
		if err := s.Parse(t[i]); err != nil {
			return nil, err
		}
	}
	return given, nil
}

// Format returns the text of a group's settings. It omits those that are off, unless shownKeys has them.
func Format(settings *pb.GroupSettings, shownKeys ...string) *Text {
	return formatSettings(settings, func(s groupsetting.Setting) bool { return s.IsAlwaysShown || slices.Contains(shownKeys, s.Key) })
}

// FormatAll is Format with a value for every setting that applies to the group.
func FormatAll(settings *pb.GroupSettings) *Text {
	return formatSettings(settings, func(groupsetting.Setting) bool { return true })
}

func formatSettings(settings *pb.GroupSettings, isShownIfOff func(groupsetting.Setting) bool) *Text {
	t, scope := &Text{}, FindScope(settings)
	for i, s := range groupsetting.Bind(nil, settings, nil) {
		if text, isOff := s.Format(); s.Scope.Has(scope) && (!isOff || isShownIfOff(s)) {
			t[i] = text
		}
	}
	return t
}
