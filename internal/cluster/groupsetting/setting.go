// Package groupsetting has the table of the settings of a declared group. The arguments of the commands, the keys of a manifest, the
// form in the console, and the conversions for the admin API and the metadata all follow from it. The code that delivers jobs reads
// the fields of groupinfo.Declaration, and never uses the table.
//
// To add a setting, follow docs/internals/checklists/group-setting.md.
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

// Count is the number of rows in the table.
const Count = 18

// Bind returns the settings in the order in which they are shown. Each one refers to its fields in the three forms: the declaration,
// the message of the admin API, and the record in the metadata. A form that the caller does not need may be nil.
func Bind(d *groupinfo.Declaration, api *pb.GroupSettings, stored *metapb.Group) [Count]Setting {
	if d == nil {
		d = &groupinfo.Declaration{}
	}
	if api == nil {
		api = &pb.GroupSettings{}
	}
	if stored == nil {
		stored = &metapb.Group{}
	}
	return [...]Setting{{
		Key: "max_messages", Scope: Workers | Sinks | Histories,
		Usage:  "maximum number of jobs on each node; 0 is no limit",
		fields: count{&d.MaxMessages, &api.MaxMessages, &stored.MaxMessages},
	}, {
		Key: "max_bytes", Scope: Workers | Sinks | Histories,
		Usage:  "maximum size of the jobs on each node, such as 500MB; 0 is no limit",
		fields: size{count{&d.MaxBytes, &api.MaxBytes, &stored.MaxBytes}},
	}, {
		Key: "overflow", Scope: Workers | Sinks, Words: groupinfo.Overflows(),
		Usage:  "action at a limit",
		fields: word{(*string)(&d.Overflow), &api.Overflow, &stored.Overflow},
	}, {
		Key: "delivery_limit", Scope: Workers | Sinks, IsAlwaysShown: true,
		Usage:  "failed deliveries that make a job a dead letter; 0 is no limit",
		fields: smallCount{&d.DeliveryLimit, &api.DeliveryLimit, &stored.DeliveryLimit},
	}, {
		Key: "ack_timeout", Scope: Workers,
		Usage:  "disconnect a member that holds a job for this time; 0 is never",
		fields: duration{&d.AckTimeout, &api.AckTimeout, &stored.AckTimeout},
	}, {
		Key: "message_expiry", Scope: Workers | Sinks,
		Usage:  "drop a job that has waited for this time; 0 is never",
		fields: duration{&d.MessageExpiry, &api.MessageExpiry, &stored.MessageExpiry},
	}, {
		Key: "window", Scope: Workers | Sinks,
		Usage:  "number of jobs that a member may hold; 0 adapts to its speed",
		fields: smallCount{&d.Window, &api.Window, &stored.Window},
	}, {
		Key: "policy", Scope: Workers | Sinks, Words: append(groupinfo.Policies(), defaultWord),
		Usage:  "how a member is chosen",
		fields: optionalWord{word{&d.Policy, &api.Policy, &stored.Policy}},
	}, {
		Key: "retry_delay", Scope: Workers | Sinks,
		Usage:  "pause after a job's first failed attempt, which then doubles; 0 is none",
		fields: pause{duration{&d.RetryDelay, &api.RetryDelay, &stored.RetryDelay}},
	}, {
		Key: "max_retry_delay", Scope: Workers | Sinks,
		Usage:  "longest pause between two attempts; 0 is 10m",
		fields: pause{duration{&d.MaxRetryDelay, &api.MaxRetryDelay, &stored.MaxRetryDelay}},
	}, {
		Key: "on_reject", Scope: Workers, Words: []string{"dead", "retry"},
		Usage:  "what becomes of a job that a member answers with an error code",
		fields: choice{&d.RetriesRejected, &api.OnReject, &stored.RetriesRejected, "dead", "retry"},
	}, {
		Key: "unconfirmed", Scope: Workers, Words: []string{"complete", "dead"},
		Usage:  "what becomes of a job that may not have been done",
		fields: choice{&d.BuriesUnconfirmed, &api.Unconfirmed, &stored.BuriesUnconfirmed, "complete", "dead"},
	}, {
		Key: "dead_overflow", Scope: Workers | Sinks, Words: []string{"stop", "drop_old"},
		Usage:  "action at the limit of dead letters, if overflow is refuse",
		fields: choice{&d.DropsOldDead, &api.DeadOverflow, &stored.DropsOldDead, "stop", "drop_old"},
	}, {
		Key: "unconfirmed_overflow", Scope: Workers, Words: []string{"drop_old", "inherit"},
		Usage:  "action for interrupted jobs at the limit of dead letters",
		fields: choice{&d.DropsOldUnconfirmed, &api.UnconfirmedOverflow, &stored.DropsOldUnconfirmed, "inherit", "drop_old"},
	}, {
		Key: "key_window", Scope: Workers | Sinks,
		Usage:  "time within which a job with the same key and topic is a repeat; 0 is 1d",
		fields: retention{duration{&d.KeyWindow, &api.KeyWindow, &stored.KeyWindow}},
	}, {
		Key: "key_field", Scope: Workers | Sinks,
		Usage:  "placeholder for the field of a JSON payload that is the job's key, or none",
		fields: optionalText{word{&d.KeyField, &api.KeyField, &stored.KeyField}},
	}, {
		Key: "history", Scope: Histories,
		Usage:  "keep all messages for this time, such as 7d, instead of delivering them",
		fields: retention{duration{&d.History, &api.History, &stored.History}},
	}, {
		Key:    "paused", // it has no scope, because commands of its own change it
		fields: flag{&d.Paused, &api.Paused, &stored.Paused},
	}}
}
