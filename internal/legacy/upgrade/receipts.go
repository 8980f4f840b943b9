package upgrade

import (
	"cmp"
	"encoding/binary"
	"errors"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A QoS 2 message can arrive again after the conversion, from a spool or from its publisher. Its ticket is new then, so the
// destination lists and the dedup keys stay on disk as receipts.

// metaReceipts has the highest message id of each process that the receipts mention. Later messages need no read.
const metaReceipts = "upgrade/receipts"

// The value of a dedup key has the sequence of a message id, one bit for its location, and a tag that is 0 outside of shared groups.
const (
	dedupShift   = 24
	dedupTagMask = 1<<23 - 1
	dedupKeySize = 23
)

// process is a message id without its sequence.
type process struct {
	origin      message.NodeID
	incarnation uint32
}

func nameSession(id message.SessionID) string { return "s" + id.Key() }
func nameGroup(name, filter string) string    { return "g" + name + "\x00" + filter }

func destinationKey(id message.ID, name string) []byte {
	return append(id.AppendBinary([]byte(prefixDestination)), name...)
}

// addDestination adds the receiver of a spooled frame to the list of its message.
func (c *converter) addDestination(id message.ID, name string) {
	if c.unrouted[id] {
		c.batch.PutRecord(destinationKey(id, name), []byte{})
	}
}

func (c *converter) indexReceipts() error {
	highest := map[process]uint64{}
	err := errors.Join(c.Store.Records([]byte(prefixDestination), func(key, _ []byte) error {
		id, _, err := message.DecodeID(key[1:])
		if err != nil || !c.unrouted[id] {
			return c.deleteRecord(key, nil)
		}
		p := process{id.Origin, id.Incarnation}
		highest[p] = max(highest[p], id.Sequence)
		return nil
	}), c.Store.Records([]byte(prefixDedup), func(key, value []byte) error {
		if len(key) != dedupKeySize || len(value) != 8 || binary.BigEndian.Uint64(value)&dedupTagMask != 0 {
			return c.deleteRecord(key, nil)
		}
		p := process{message.NodeID(binary.BigEndian.Uint64(key[9:])), binary.BigEndian.Uint32(key[17:])}
		highest[p] = max(highest[p], binary.BigEndian.Uint64(value)>>dedupShift)
		return nil
	}))
	var value []byte
	for p, sequence := range highest {
		value = fields.AppendNumbers(value, uint64(p.origin), uint64(p.incarnation), sequence)
	}
	c.batch.PutMeta(metaReceipts, value)
	return err
}

func readReceipts(store *msgstore.Store) (map[process]uint64, error) {
	value, err := store.Meta(metaReceipts)
	highest, r := map[process]uint64{}, fields.Reader{Rest: value}
	for len(r.Rest) > 0 {
		p := process{message.NodeID(r.Number()), uint32(r.Number())}
		highest[p] = r.Number()
	}
	return highest, cmp.Or(err, r.Err)
}

// HasReceived reports whether an older version has given a QoS 2 message to a group, or to the session if g is zero. If the
// receipts cannot be read, the answer is false.
func (r *Remnants) HasReceived(m message.ID, session message.SessionID, g group.Key) (has bool) {
	if m.Sequence == 0 || m.Sequence > r.highest[process{m.Origin, m.Incarnation}] {
		return false
	}
	wanted := destinationKey(m, nameSession(session))
	if g != (group.Key{}) {
		wanted = destinationKey(m, nameGroup(g.Name, g.Filter))
	}
	_ = r.store.Records(wanted, func(key, _ []byte) error {
		has = len(key) == len(wanted)
		return errFound
	})
	number, _, _ := r.store.DescribeOld(session)
	if has || number == 0 {
		return has
	}
	prefix := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte(prefixDedup), number), uint64(m.Origin))
	_ = r.store.Records(binary.BigEndian.AppendUint32(prefix, m.Incarnation), func(_, value []byte) error {
		has = has || binary.BigEndian.Uint64(value)>>dedupShift == m.Sequence
		return nil
	})
	return has
}
