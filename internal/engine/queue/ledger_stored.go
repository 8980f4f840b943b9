package queue

import (
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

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
