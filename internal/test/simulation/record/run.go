// Package record defines the history of a simulated run as plain data. The checker reads nothing else, so a saved
// history can be checked again without a cluster.
package record

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// Time is the virtual time since the start of a run.
type Time = time.Duration

// Never is the time of an event that has not happened. Adding a duration to it does not overflow.
const Never Time = math.MaxInt64 / 2

// Interval includes both of its ends.
type Interval struct{ From, To Time }

// Overlaps reports whether the interval shares a moment with the one between from and to.
func (i Interval) Overlaps(from, to Time) bool { return i.From <= to && i.To >= from }

// Contains reports whether a moment is in the interval.
func (i Interval) Contains(at Time) bool { return i.Overlaps(at, at) }

// Run is the history of one seed. Nodes and clients are identified by their names.
type Run struct {
	// Plan describes the plan in one line.
	Plan     string
	Seed     uint64
	Nodes    int
	Settings map[string]string
	// IsExact means that no rule excuses a lost or repeated message.
	IsExact bool
	// IsStrict means that events have happened one at a time. The checker then demands more, and applies no chosen rule except
	// those on power cuts.
	IsStrict bool
	// HasSmallDisks means that large backlogs refuse their publishers.
	HasSmallDisks bool
	// HasLaggards means that clean sessions, which are not recorded, fall behind their messages.
	HasLaggards bool
	// MayOverlap means that the test has injected faults without waiting for the cluster to recover between them.
	MayOverlap bool
	// SlowCommit is the time that one voter adds to a commit of the metadata.
	SlowCommit time.Duration
	// Delay is the longest time that a network segment ordinarily takes.
	Delay time.Duration
	// Latency is the time that distant nodes and slow disks add to a write with its second copy.
	Latency time.Duration
	// LoadEnd is the time at which the publishers have stopped, or 0 if it is not known.
	LoadEnd Time
	End     Time

	Publishers  []*Publisher
	Subscribers []*Subscriber
	Devices     []*Device
	Faults      []Fault
	Evidence
	// ReadyTimes are sampled only in strict runs.
	ReadyTimes []ReadyTime
	Groups     map[string]*Group // by name
	// DeadLetters are those that the nodes list at the end, for the groups with unconfirmed=dead.
	DeadLetters []DeadLetter
	// Retained has the retained payload of each topic at the end.
	Retained map[string]string
	// Findings were made by inspecting the running brokers.
	Findings []Finding
	// Events are for the reader of a failure. No check depends on them.
	Events []Event
}

// IsSet reports whether a setting has one of the values.
func (r *Run) IsSet(key string, values ...string) bool {
	return slices.Contains(values, r.Settings[key])
}

// Event is one line of the story of a run.
type Event struct {
	At        Time
	Who, Text string
}

func (e Event) String() string { return fmt.Sprintf("%10.6f %-5s %s", e.At.Seconds(), e.Who, e.Text) }

// Kind names a broken promise.
type Kind string

// The kinds of findings. The DESIGN.md of the simulation explains each.
const (
	KindLost         Kind = "lost"
	KindTwice        Kind = "twice"
	KindOrder        Kind = "order"
	KindLastValue    Kind = "last-value"
	KindStalled      Kind = "stalled"
	KindLate         Kind = "late"
	KindIdle         Kind = "idle"
	KindEarly        Kind = "early"
	KindUnreleased   Kind = "unreleased"
	KindSession      Kind = "session"
	KindOwner        Kind = "owner"
	KindLeftover     Kind = "leftover"
	KindCounts       Kind = "counts"
	KindCost         Kind = "cost"
	KindResidue      Kind = "residue"
	KindRetained     Kind = "retained"
	KindWillLost     Kind = "will-lost"
	KindWillLate     Kind = "will-late"
	KindWillTwice    Kind = "will-twice"
	KindWillStale    Kind = "will-stale"
	KindWillUnwanted Kind = "will-unwanted"
	KindStart        Kind = "start"
	KindOperator     Kind = "operator"
	KindPanic        Kind = "panic"
	KindStuck        Kind = "stuck"
)

// Finding is one broken promise.
type Finding struct {
	Kind Kind
	Text string
	// Payloads and Clients select the events that are printed with the finding.
	Payloads, Clients []string
}

// MayPass reports whether a finding can disappear by waiting.
func (f Finding) MayPass() bool {
	return slices.Contains([]Kind{KindLost, KindLastValue, KindUnreleased, KindOwner, KindLeftover, KindCounts, KindRetained, KindWillLost}, f.Kind)
}
