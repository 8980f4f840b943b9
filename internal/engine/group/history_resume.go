package group

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// copyRecord says which messages an unfinished copy has added. It is written in one batch with their jobs, so it is exact after a
// crash, and reaches the second copy with them.
type copyRecord struct {
	// isDone: this node has finished its part, but others may not have.
	isDone bool
	// added has sequence numbers by the ID of their segment. Both stay the same in a replica.
	added map[string]ticket.Spans
}

func nameCopy(c groupinfo.Copy) message.SessionID {
	target := sha256.Sum256(fields.AppendStrings(nil, c.To.Name, c.To.Filter, c.Topic))
	return nameOf(fmt.Sprintf("%s%x", prefixCopy, target[:16]), c.From)
}

func (c *copyRecord) add(segment string, span ticket.Span) {
	if c.added == nil {
		c.added = map[string]ticket.Spans{}
	}
	spans := c.added[segment]
	spans.Add(span)
	c.added[segment] = spans
}

func (c *copyRecord) encode() []byte {
	b := fields.AppendNumbers(nil, fields.Flag(c.isDone), uint64(len(c.added)))
	for _, segment := range slices.Sorted(maps.Keys(c.added)) {
		b = c.added[segment].AppendBinary(fields.AppendStrings(b, segment))
	}
	return b
}

// read adds an encoded record to c.
func (c *copyRecord) read(r *fields.Reader) {
	isDone := r.Number() != 0
	c.isDone = isDone && (c.isDone || c.added == nil)
	for range r.Count() {
		segment := r.Text()
		for _, span := range ticket.ReadSpans(r) {
			c.add(segment, span)
		}
	}
}

func (m *Manager) ensureCopy(name message.SessionID) *copyRecord {
	m.copies[name] = cmp.Or(m.copies[name], &copyRecord{})
	return m.copies[name]
}

// recordCopied also records the messages before the added ones, which the copy has added or left out.
func (m *Manager) recordCopied(tx *txn.Tx, name message.SessionID, added []historyEntry) {
	record := m.ensureCopy(name)
	record.isDone = false
	for _, e := range added {
		record.add(e.segmentID, ticket.Span{After: ticket.Time(e.before), Until: ticket.Time(e.Seq)})
	}
	tx.Batch().PutNote(name, 0, record.encode())
}

func (m *Manager) endCopy(tx *txn.Tx, name message.SessionID) {
	if record := m.copies[name]; record != nil {
		record.isDone = true
		tx.Batch().PutNote(name, 0, record.encode())
	}
}

// FindCopy implements groupinfo.Histories.
func (m *Manager) FindCopy(c groupinfo.Copy) (encoded []byte, isInterrupted bool) {
	m.cfg.Txns.Do(func(*txn.Tx) {
		if record := m.copies[nameCopy(c)]; record != nil {
			encoded, isInterrupted = record.encode(), !record.isDone
		}
	})
	return encoded, isInterrupted
}

// ForgetCopy implements groupinfo.Histories.
func (m *Manager) ForgetCopy(ctx context.Context, c groupinfo.Copy) error {
	name := nameCopy(c)
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		if m.copies[name] != nil {
			delete(m.copies, name)
			tx.Batch().DeleteSession(name)
		}
	})
	return m.cfg.Txns.Flush(ctx)
}
