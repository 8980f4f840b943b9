package queue

import (
	"cmp"
	"math"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// ledger has the tickets that a queue has seen, which are those of all entries that it has or ever had. An entry that is seen and not in
// the queue is done. So the queue recognizes a repeated offer, and a merge can tell an entry that is finished here from one that has
// never arrived.
//
// The tickets of one run form spans of time, usually a single one, so the ledger does not grow with the number of messages. Each run is
// one note in the store, which is written in the same batch as the entries. Guarded by Queue.mu.
type ledger struct {
	// seen has one element for each run. The index of a run is a part of the sequence numbers of its entries, so it never changes.
	seen ticket.Set
	// connectedAt is the stamp of the latest connection whose inbound packet identifiers the queue has. It only rises.
	connectedAt uint64

	unsavedRuns    uint64 // has the bit index%64 for each changed run
	isStampUnsaved bool
}

// The sequence number of an entry is the time of its ticket, followed by the index of its run in the ledger. So every store keeps
// the entries in the same order, and two runs with equal times do not collide.
const (
	runBits = 10
	maxRuns = 1 << runBits
)

// keptRuns is the number of runs that a queue remembers in any case. It forgets older ones when their entries are done, so a
// disk that returns after that many starts of other nodes can repeat messages.
const keptRuns = 128

// stampNote is the key of the note with connectedAt. The key of a run's note is its index.
const stampNote = math.MaxUint64

// firstSeqAfter returns the lowest sequence number of a ticket that is later than t.
func firstSeqAfter(t ticket.Time) uint64 { return uint64(t+1) << runBits }

// readLedger reads the ledger of a queue whose entries begin at the sequence number first.
func readLedger(store NoteReader, id message.SessionID, first uint64) (l ledger, err error) {
	err = store.Notes(id, func(key uint64, r *fields.Reader) {
		switch {
		case key == stampNote:
			l.connectedAt = r.Number()
		case key > math.MaxUint16:
			r.Fail()
		default:
			l.seen = append(l.seen, make(ticket.Set, int(key)-len(l.seen))...)
			l.seen = append(l.seen, ticket.RunSpans{Run: ticket.Run(r.Number()), Spans: ticket.ReadSpans(r)})
		}
	})
	l.forgetRuns(first)
	return l, err
}

// forgetRuns empties the runs beyond the newest keptRuns, if all their entries are done. first is the sequence number of the first
// entry.
func (l *ledger) forgetRuns(first uint64) {
	if len(l.seen) <= keptRuns {
		return
	}
	newest := slices.SortedFunc(slices.Values(l.seen), func(a, b ticket.RunSpans) int { return cmp.Compare(b.Spans.Latest(), a.Spans.Latest()) })
	for _, r := range newest[keptRuns:] {
		if r.Run != 0 && firstSeqAfter(r.Spans.Latest()) <= first {
			i := l.seen.Index(r.Run)
			l.seen[i] = ticket.RunSpans{}
			l.markUnsaved(i)
		}
	}
}

func (l *ledger) markUnsaved(index int) { l.unsavedRuns |= 1 << (index % 64) }

// add records a ticket, and returns its sequence number.
func (l *ledger) add(t ticket.Ticket) uint64 {
	i := l.seen.Add(t)
	l.markUnsaved(i)
	return sequenceOf(t.Time, i)
}

func sequenceOf(t ticket.Time, runIndex int) uint64 {
	return uint64(t)<<runBits | uint64(runIndex%maxRuns)
}

func (l *ledger) addAll(other ticket.Set) {
	for _, r := range other {
		for _, span := range r.Spans {
			l.markUnsaved(l.seen.AddSpan(r.Run, span))
		}
	}
}

// endSeq returns a number above the sequence numbers of all entries.
func (l *ledger) endSeq() uint64 { return firstSeqAfter(l.seen.Latest()) }

func (l *ledger) recordConnection(stamp uint64) {
	l.connectedAt, l.isStampUnsaved = max(stamp, l.connectedAt+1), true
}

func (l *ledger) isUnsaved() bool { return l.unsavedRuns != 0 || l.isStampUnsaved }

func (l *ledger) save(b *msgstore.Batch, id message.SessionID) {
	for i, r := range l.seen {
		if l.unsavedRuns&(1<<(i%64)) != 0 {
			b.PutNote(id, uint64(i), r.Spans.AppendBinary(fields.AppendNumbers(make([]byte, 0, 32), uint64(r.Run))))
		}
	}
	if l.isStampUnsaved {
		b.PutNote(id, stampNote, fields.AppendNumbers(nil, l.connectedAt))
	}
	l.unsavedRuns, l.isStampUnsaved = 0, false
}

// NoteReader reads the notes in a message store or in its snapshot.
type NoteReader interface {
	Notes(id message.SessionID, fn func(key uint64, value *fields.Reader)) error
}

// StoredLedger is the ledger of a queue that no Manager has open.
type StoredLedger struct {
	id     message.SessionID
	ledger ledger
}

// ReadStoredLedger reads the ledger of a queue.
func ReadStoredLedger(store NoteReader, id message.SessionID) (*StoredLedger, error) {
	l, err := readLedger(store, id, 0)
	return &StoredLedger{id, l}, err
}

// SeqOf returns the lowest sequence number of a ticket with the time t.
func SeqOf(t ticket.Time) uint64 { return firstSeqAfter(t - 1) }

// Seen returns the tickets that the queue has or had.
func (l *StoredLedger) Seen() ticket.Set { return l.ledger.seen }

// Add records a ticket, and returns the sequence number for its entry.
func (l *StoredLedger) Add(t ticket.Ticket) uint64 { return l.ledger.add(t) }

// InitStamp sets Page.ConnectedAt, unless the queue has it.
func (l *StoredLedger) InitStamp(stamp uint64) {
	if l.ledger.connectedAt == 0 {
		l.ledger.recordConnection(stamp)
	}
}

// Save adds the changes to a batch.
func (l *StoredLedger) Save(b *msgstore.Batch) { l.ledger.save(b, l.id) }
