package groupspec

import (
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/groupsetting"
)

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
