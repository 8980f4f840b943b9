package check

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// This file recognizes the known defects that CHANGELOG.md lists. They are not rules, because the broker is wrong in these cases. The
// checker looks for them before it tries the rules, so that no rule can count one as allowed. Delete a defect here when it is fixed.

// A Defect is the name of a known defect of the broker.
type Defect string

const (
	// KeptWrite means that a node of a pair has started alone, and has kept a last write that its partner never received.
	KeptWrite Defect = "kept-write"
	// WipedMetadata means that the metadata of a pair was deleted after a node had failed, and a resent PUBLISH was not recognized.
	WipedMetadata Defect = "wiped-metadata"
)

var knownDefects = []Defect{KeptWrite, WipedMetadata}

// Occurrence is a violation that a known defect has caused. It is reported, but does not fail its run.
type Occurrence struct {
	Defect Defect
	record.Finding
}

func (k *checker) reportDefect(name Defect, f record.Finding) {
	k.result.Defects = append(k.result.Defects, Occurrence{name, f})
}

// findDefect returns the known defect that has caused a duplicate, or "".
func (k *checker) findDefect(d duplicate) Defect {
	switch {
	case d.QoS != 2 || len(k.listSteps(d.delivery, d.second.At, queued)) < 2: // both defects make two versions of a message
		return ""
	case k.wasRedoneAfterKeptWrite(listAttempts(d.Message), d.second.At):
		return KeptWrite
	case k.wasRedoneAfterKeptWrite(listMoments(listFates(k.Returns, d.delivery)), d.second.At):
		return KeptWrite
	case k.wasResentAfterWipe(d):
		return WipedMetadata
	}
	return ""
}

// hasRepeatedInKeptWrite reports whether that defect has caused a further copy of a message.
func (k *checker) hasRepeatedInKeptWrite(d delivery) bool {
	return slices.ContainsFunc(d.listDuplicates(), func(again duplicate) bool { return k.findDefect(again) == KeptWrite })
}

// wasCountedInKeptWrite reports whether a job has left its member on both nodes, first in a kept write.
func (k *checker) wasCountedInKeptWrite(d delivery) bool {
	return k.wasRedoneAfterKeptWrite(listMoments(listFates(k.Ends, d), listFates(k.Returns, d)), k.End)
}

// wasRedoneAfterKeptWrite is given the moments at which nodes have done the same thing with a message. It reports whether one node of
// a pair did it as it crashed, the partner did it again and then failed too, and the first node started without the partner by some time.
func (k *checker) wasRedoneAfterKeptWrite(moments []record.Moment, until record.Time) bool {
	return k.Nodes == 2 && slices.ContainsFunc(moments, func(first record.Moment) bool {
		crash := findCrash(k.Run, first.Node, first.At-transit) // a simulated node still reads and writes while its disk is copied
		return crash < first.At+transit && slices.ContainsFunc(moments, func(again record.Moment) bool {
			isWhileDown := again.Node != first.Node && again.At > crash && !hasMoment(k.Starts, first.Node, crash, again.At)
			return isWhileDown && k.startsFirst(first.Node, again.Node, again.At, until)
		})
	})
}

// startsFirst reports whether the next start of a node is within an interval, and at a time when its partner has crashed too and has
// not started yet.
func (k *checker) startsFirst(node, partner string, from, to record.Time) bool {
	i := slices.IndexFunc(k.Starts, func(m record.Moment) bool { return m.Node == node && from < m.At && m.At < to })
	return i >= 0 && slices.ContainsFunc(k.Faults, func(f record.Fault) bool {
		start := k.Starts[i].At
		return isCrash(f) && slices.Contains(f.Nodes, partner) && f.Contains(start) && !hasMoment(k.Starts, partner, f.From, start)
	})
}

// wasResentAfterWipe reports whether a node of a pair failed as it stored a message, all metadata was deleted before it had recovered,
// and the publisher has sent the message again since.
func (k *checker) wasResentAfterWipe(d duplicate) bool {
	first, resent := d.First(), d.Last().At
	return k.Nodes == 2 && resent < d.second.At && k.hasTrouble(first.At, resent, func(wipe trouble) bool {
		isBetween := wipe.Has(record.Wiped) && first.At < wipe.From
		return isBetween && k.hasTrouble(wipe.From, wipe.From, func(t trouble) bool {
			hasFailed := (isCrash(t.Fault) || t.Has(record.BadDisk)) && t.hits(first.Node)
			return hasFailed && (t.From-first.At).Abs() < transit
		})
	})
}

func listAttempts(m *record.Message) (moments []record.Moment) {
	for _, a := range m.Attempts {
		moments = append(moments, record.Moment{At: a.At, Node: a.Node})
	}
	return moments
}

func listMoments(lists ...[]record.Entry) (moments []record.Moment) {
	for _, e := range slices.Concat(lists...) {
		moments = append(moments, record.Moment{At: e.At, Node: e.Node})
	}
	return moments
}
