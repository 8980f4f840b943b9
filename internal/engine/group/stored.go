package group

import (
	"errors"
	"fmt"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// The names of this package's records in the message store. No client id begins with NUL [MQTT-1.5.4-2].
const (
	prefixSegment  = "\x00lane"   // class, id, group: a list of jobs, with a note for each resent one
	prefixCounters = "\x00group"  // group: a note with its counters
	prefixGap      = "\x00gap"    // group: a note with the gap of a history
	prefixCopy     = "\x00copy"   // hash of the target, history: a note with a copyRecord
	prefixKeys     = "\x00keys"   // a generation, group: a note for each key
	prefixTaken    = "\x00taken"  // name of a segment: a note with takenJobs
	nameIntake     = "\x00intake" // a note with intake.settled
	nameFormer     = "\x00former" // a note for each formerMember
)

func nameOf(prefix string, k Key) message.SessionID {
	return message.SessionID{Mountpoint: k.Mountpoint, ClientID: prefix + "\x00" + k.Name + "\x00" + k.Filter}
}

func parseName(prefix string, name message.SessionID) (Key, bool) {
	rest, ok := strings.CutPrefix(name.ClientID, prefix)
	if !ok {
		return Key{}, false
	}
	_, rest, _ = strings.Cut(rest, "\x00")
	k := Key{Mountpoint: name.Mountpoint}
	k.Name, k.Filter, ok = strings.Cut(rest, "\x00")
	return k, ok
}

func nameSegment(k Key, c class, id ticket.ID) message.SessionID {
	return nameOf(fmt.Sprintf("%s%c%014x%x", prefixSegment, c, id.Time, id.Run), k)
}

// expendableMark is not a hexadecimal digit. It is inside the ID, whose beginning orders segments and whose end identifies a restore.
const expendableMark = "u"

func nameExpendableSegment(k Key, id ticket.ID) message.SessionID {
	return nameOf(fmt.Sprintf("%s%c%014x%s%x", prefixSegment, classDead, id.Time, expendableMark, id.Run), k)
}

// transientMark has the same place, in the segments that were opened while their group was transient.
const transientMark = "t"

func nameTransientSegment(k Key, c class, id ticket.ID) message.SessionID {
	return nameOf(fmt.Sprintf("%s%c%014x%s%x", prefixSegment, c, id.Time, transientMark, id.Run), k)
}

func isTransientSegment(id string) bool { return strings.Contains(id, transientMark) }

// ParseSegment returns the group whose waiting jobs are in a queue of the message store, and false for any other queue.
func ParseSegment(name message.SessionID) (Key, bool) { return parseName(prefixSegment, name) }

// readStore returns the segments in a store, and calls onNote for the notes of its other internal records. For a
// generation of keys, it calls onNote once, without content.
func readStore(store disklist.Store, onNote func(message.SessionID, *fields.Reader)) (segments map[message.SessionID]msgstore.QueueInfo, failure error) {
	segments = map[message.SessionID]msgstore.QueueInfo{}
	err := store.Queues(func(name message.SessionID, on msgstore.QueueInfo) bool {
		if _, ok := ParseSegment(name); ok {
			segments[name] = on
		} else if strings.HasPrefix(name.ClientID, prefixKeys) {
			onNote(name, new(fields.Reader))
		} else if msgstore.IsInternal(name) {
			failure = store.Notes(name, func(_ uint64, r *fields.Reader) { onNote(name, r) })
		}
		return failure == nil
	})
	return segments, errors.Join(err, failure)
}

func (m *Manager) restore() error {
	segments, err := readStore(m.cfg.Store, m.restoreNote)
	for name, on := range segments {
		k, _ := ParseSegment(name)
		s := m.findPartition(k).addSegment(m.cfg.Store, name, on)
		s.isHeld = true
		s.p.restorePromise(s)
		err = errors.Join(err, s.restoreResent())
	}
	return err
}

func (m *Manager) restoreNote(name message.SessionID, r *fields.Reader) {
	if k, ok := parseName(prefixCounters, name); ok {
		p := m.findPartition(k)
		p.isStored = true
		p.counters, p.inherited = readCounters(r), readTallies(r)
	} else if k, ok := parseName(prefixGap, name); ok {
		p := m.findPartition(k)
		p.gap = readGap(r)
		p.savedGap = p.gap
	} else if strings.HasPrefix(name.ClientID, prefixCopy) {
		m.ensureCopy(name).read(r)
	} else if k, g := parseGeneration(name, m.cfg.Store); g != nil {
		p := m.findPartition(k)
		p.keys.generations = append(p.keys.generations, g)
		m.requestFilters()
	} else if name.ClientID == nameFormer {
		m.former.add(readFormerMember(r))
	} else if name.ClientID == nameIntake {
		all := ticket.ReadSet(r)
		m.intake.settled = all[max(len(all)-keptRuns, 0):]
	} else if segment, ok := parseTaken(name); ok {
		m.addTaken(segment, r)
	}
}
