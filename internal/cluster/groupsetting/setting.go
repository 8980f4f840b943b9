package groupsetting

import (
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// Scope is the set of the kinds of groups for which an operator can write a setting.
type Scope uint8

// The kinds of groups.
const (
	// Workers is a group whose members are clients.
	Workers Scope = 1 << iota
	Sinks
	Histories
)

// Has reports whether the set includes a kind of group.
func (s Scope) Has(kind Scope) bool { return s&kind != 0 }

// Setting is a row of the table.
type Setting struct {
	// Key is the name in a manifest, and that of the field in the admin API.
	Key, Usage string
	Scope      Scope
	// Words are the valid values, or nil for a number.
	Words []string
	// IsAlwaysShown includes the setting in a summary even while it is off.
	IsAlwaysShown bool
	fields        fields
}

// Parse sets the field of the API from text, or returns a *groupinfo.FieldError. Declaration.Validate checks the range.
func (s Setting) Parse(text string) error {
	if err := s.fields.parse(text); err != nil {
		return &groupinfo.FieldError{Field: s.Key, Rule: err.Error()}
	}
	return nil
}

// Format returns the field of the API as text, and whether it has the zero value.
func (s Setting) Format() (text string, isOff bool) { return s.fields.format() }

// Merge copies the field of the API to the declaration if it is present, or returns a *groupinfo.FieldError.
func (s Setting) Merge() error {
	if !s.fields.merge() {
		return &groupinfo.FieldError{Field: s.Key, Rule: "must be " + strings.Join(s.Words, " or ")}
	}
	return nil
}

// Describe returns the settings of a declaration as the admin API reports them.
func Describe(d *groupinfo.Declaration) *pb.GroupSettings {
	api := &pb.GroupSettings{}
	for _, s := range Bind(d, api, nil) {
		s.fields.describe()
	}
	return api
}

// Store copies the settings of a declaration to its record in the metadata.
func Store(d *groupinfo.Declaration, stored *metapb.Group) {
	for _, s := range Bind(d, nil, stored) {
		s.fields.store()
	}
}

// Load is the inverse of Store. The state machine calls it, so its result depends only on the record.
func Load(d *groupinfo.Declaration, stored *metapb.Group) {
	for _, s := range Bind(d, nil, stored) {
		s.fields.load()
	}
}
