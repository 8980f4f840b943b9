package queue

import (
	"hash/fnv"
	"math"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// dedup has the ids of the QoS 2 messages that the session received recently, so that a
// repetition is dropped. Another node repeats a message if its link or process failed before
// it had the answer, or if the publisher sends it there again. After a crash only the last
// messages of a node are uncertain, so each incarnation of a node has a ring of its own,
// from which other nodes' messages displace nothing. A durable session stores each key in
// the batch that stores the message. Guarded by Queue.mu.
type dedup struct {
	rings []*dedupRing // in the order of their creation
}

// dedupRing has the dedup keys of messages from one incarnation of a node, 12 bytes each.
// Sequences mostly grow, so for a new message one comparison with the highest key suffices.
type dedupRing struct {
	origin      message.NodeID
	incarnation uint32
	keys        []uint64
	keepUntil   []uint32 // per key: not to be overwritten before this time, in Unix seconds
	nextSlot    int
	highest     uint64 // the highest key; most new messages have a higher one
	// slots is the index of keys. It is built when a long ring is searched for the first
	// time.
	slots map[uint64]uint16
}

// minIndexedKeys is the length from which a ring is searched by its index.
const minIndexedKeys = 1024

// untilImported keeps a key until all sources have handed over their messages.
const untilImported = math.MaxUint32

// maxRingKeys bounds a ring: one client may have as many messages in flight. Beyond it, keys
// are overwritten early.
const maxRingKeys = math.MaxUint16

// DedupLimits limits the ids that a session keeps of received QoS 2 messages.
type DedupLimits struct {
	// Messages is the number of ids per incarnation of a node; default 256. The ring grows
	// beyond it, up to 65,535, for ids that are still needed: those received within the last 30 s,
	// as their node may send them again after a crash, and those received from sources of the
	// session while an import lasts. The metric queue_given_forgotten counts ids that were needed
	// after their deletion.
	Messages int
	// Nodes is the number of incarnations of nodes; default 8. If it is lower than the
	// number of members, ids of an active node may be deleted.
	Nodes int
}

// keepUntil returns until when the id of a message received now is kept, in Unix seconds.
func (m *Manager) keepUntil() uint32 { return uint32(time.Now().Add(m.dedupTime).Unix()) }

// A dedup key consists of the sequence of the message id, the bit keyElsewhere, and a tag of
// the subscription. The tag is needed because a session gets a message once by its own
// subscriptions and once by each shared group. Separate copies for overlapping_subscriptions have one
// key, so the router sets Delivery.MayRepeat for them only when a client repeats its PUBLISH.
//
// Without keyElsewhere, the message is in the queue here or the client has received it:
// repeated deliveries and imports of it are dropped. With that bit, only another node has
// the message in its queue for the session: repeated deliveries are dropped, but that node
// may still hand it over.
const (
	keyTagMask       = 1<<23 - 1
	keyElsewhere     = 1 << 23
	keySequenceShift = 24
)

// dedupKey returns the key of a message without keyElsewhere. group is empty for the session's own
// subscriptions.
func dedupKey(id message.ID, group, filter string) uint64 {
	return id.Sequence<<keySequenceShift | uint64(subscriptionTag(group, filter))
}

// dedupRecord returns the stored form of the dedup key of a queued message.
func dedupRecord(s Stored) msgstore.DedupKey {
	id := s.Message.ID
	return msgstore.DedupKey{Origin: id.Origin, Incarnation: id.Incarnation, Mark: dedupKey(id, s.Entry.Group, s.Entry.Filter)}
}

// subscriptionTag returns the tag of a shared subscription, and 0 for the session's own
// subscriptions.
func subscriptionTag(group, filter string) uint32 {
	if group == "" {
		return 0
	}
	h := fnv.New32a()
	_, _ = h.Write([]byte(groupDestination(group, filter)))
	return h.Sum32()&keyTagMask | 1
}

// findKey returns the slot of a key regardless of keyElsewhere, or -1.
func (r *dedupRing) findKey(key uint64) int {
	if key > r.highest {
		return -1
	}
	if len(r.keys) < minIndexedKeys {
		return slices.IndexFunc(r.keys, func(k uint64) bool { return k&^keyElsewhere == key })
	}
	if r.slots == nil {
		r.slots = make(map[uint64]uint16, len(r.keys))
		for at, k := range r.keys {
			r.slots[k&^keyElsewhere] = uint16(at)
		}
	}
	if at, ok := r.slots[key]; ok {
		return int(at)
	}
	return -1
}

// mayHaveForgotten reports whether key m may have been overwritten: it is lower than all
// keys of a full ring.
func (r *dedupRing) mayHaveForgotten(key uint64, limit int) bool {
	return key < r.highest && len(r.keys) >= limit && key < slices.Min(r.keys)
}

// findRing returns the ring for the node incarnation of a message, or nil.
func (d *dedup) findRing(id message.ID) *dedupRing {
	for i := len(d.rings) - 1; i >= 0; i-- {
		if ring := d.rings[i]; ring.origin == id.Origin && ring.incarnation == id.Incarnation {
			return ring
		}
	}
	return nil
}

// findKey reports whether the session has received the message with a dedupKey (has), and whether the
// message is in the queue here or completed, not in a queue on another node (here).
func (d *dedup) findKey(id message.ID, key uint64) (has, here bool) {
	ring := d.findRing(id)
	if ring == nil {
		return false, false
	}
	at := ring.findKey(key)
	return at >= 0, at >= 0 && ring.keys[at]&keyElsewhere == 0
}

// chooseSlot returns the slot for a new key: an expired one, or a new one at the end.
func (r *dedupRing) chooseSlot(limit int) int {
	n := len(r.keys)
	if n < limit {
		return n
	}
	steps := n
	if n < maxRingKeys { // the ring can still grow, so the search for an unprotected key is bounded
		steps = min(n, 64)
	}
	for range steps { // keys protected until the import ends are skipped
		if r.nextSlot %= n; r.keepUntil[r.nextSlot] != untilImported {
			break
		}
		r.nextSlot++
	}
	if r.nextSlot %= n; n < maxRingKeys && int64(r.keepUntil[r.nextSlot]) > time.Now().Unix() {
		return n // the keys that follow are protected, too
	}
	r.nextSlot++
	return r.nextSlot - 1
}

// putKey adds a key to its ring. It returns the slot, and the ring that was deleted to make
// room, if any.
func (d *dedup) putKey(id message.ID, key uint64, keepUntil uint32, limit DedupLimits) (slot int, deleted *dedupRing) {
	ring := d.findRing(id)
	if ring == nil {
		ring = &dedupRing{origin: id.Origin, incarnation: id.Incarnation}
		if len(d.rings) >= limit.Nodes {
			deleted = d.rings[0]
			d.rings = append(d.rings[:0], d.rings[1:]...)
		}
		d.rings = append(d.rings, ring)
	}
	if slot = ring.findKey(key &^ keyElsewhere); slot < 0 {
		slot = ring.chooseSlot(limit.Messages)
	}
	ring.setSlot(slot, key, keepUntil)
	return slot, deleted
}

// setSlot writes a key to a slot, which may be the one after the last.
func (r *dedupRing) setSlot(slot int, key uint64, keepUntil uint32) {
	if slot == len(r.keys) {
		r.keys, r.keepUntil = append(r.keys, 0), append(r.keepUntil, 0)
	}
	if r.slots != nil {
		delete(r.slots, r.keys[slot]&^keyElsewhere)
		r.slots[key&^keyElsewhere] = uint16(slot)
	}
	r.keys[slot], r.keepUntil[slot] = key, max(keepUntil, r.keepUntil[slot])
	r.highest = max(r.highest, key&^keyElsewhere)
}

// removeKey deletes the key of a message, on disk with the next batch.
func (d *dedup) removeKey(q *Queue, id message.ID, key uint64) {
	ring := d.findRing(id)
	if ring == nil {
		return
	}
	if at := ring.findKey(key); at >= 0 {
		ring.keys[at], ring.keepUntil[at] = 0, 0
		delete(ring.slots, key)
		q.pendingCorrections = append(q.pendingCorrections, func(b *msgstore.Batch) {
			b.PutDedupKey(q.id, uint16(at), msgstore.DedupKey{Origin: id.Origin, Incarnation: id.Incarnation})
		})
	}
}

// recordKeyLater is recordKey with the next batch. q.mu is held.
func (q *Queue) recordKeyLater(id message.ID, key uint64, keepUntil uint32) {
	q.recordKey(nil, id, key, keepUntil)
	q.pendingCorrections = append(q.pendingCorrections, func(b *msgstore.Batch) { q.recordKey(b, id, key, keepUntil) })
}

// recordKey adds a dedup key, which is not overwritten before keepUntil, and writes it to b
// unless that is nil. q.mu is held.
func (q *Queue) recordKey(b *msgstore.Batch, id message.ID, key uint64, keepUntil uint32) {
	slot, deleted := q.dedup.putKey(id, key, keepUntil, q.m.cfg.Dedup)
	if deleted != nil {
		q.m.dedupForgotten.Inc()
	}
	if b == nil {
		return
	}
	if deleted != nil {
		b.DeleteDedupKeys(q.id, msgstore.DedupKey{Origin: deleted.origin, Incarnation: deleted.incarnation})
	}
	b.PutDedupKey(q.id, uint16(slot), msgstore.DedupKey{Origin: id.Origin, Incarnation: id.Incarnation, Mark: key})
}

// checkDuplicate reports whether the session has already received the message of d. It
// counts messages for which that is uncertain. q.mu is held.
func (q *Queue) checkDuplicate(d *Delivery) bool {
	if !d.MayRepeat || d.Message.QoS < 2 || d.QoS < 2 || d.Message.ID.IsZero() {
		return false
	}
	if _, has := q.m.destinations.findDestination(d.Message.ID, q.destinationOf(d.Group, d.Filter)); has && !d.Redispatched {
		return true
	}
	key := dedupKey(d.Message.ID, d.Group, d.Filter)
	has, _ := q.dedup.findKey(d.Message.ID, key)
	if ring := q.dedup.findRing(d.Message.ID); !has && ring != nil && ring.mayHaveForgotten(key, q.m.cfg.Dedup.Messages) {
		q.m.dedupForgotten.Inc()
	}
	return has
}

// dedupRecords returns the dedup keys for the new owner of the session, which then drops
// repetitions of these messages. They include messages that only a destination list has.
// q.mu is held.
func (q *Queue) dedupRecords() (records []msgstore.DedupKey) {
	for _, ring := range q.dedup.rings {
		for i := range ring.keys { // the oldest first
			if key := ring.keys[(ring.nextSlot+i)%len(ring.keys)]; key>>keySequenceShift != 0 {
				records = append(records, msgstore.DedupKey{Origin: ring.origin, Incarnation: ring.incarnation, Mark: key})
			}
		}
	}
	for _, id := range q.m.destinations.messagesOf(destinationSession + q.id.Key()) {
		key := dedupKey(id, "", "")
		if has, _ := q.dedup.findKey(id, key); !has {
			records = append(records, msgstore.DedupKey{Origin: id.Origin, Incarnation: id.Incarnation, Mark: key | keyElsewhere})
		}
	}
	return records
}

// importDedup adds the dedup keys of a former owner. whole: that node has handed over all
// its messages, so the client has received those that are not here. q.mu is held.
func (q *Queue) importDedup(b *msgstore.Batch, list []msgstore.DedupKey, whole bool, keepUntil uint32) {
	for _, g := range list {
		id := message.ID{Origin: g.Origin, Incarnation: g.Incarnation}
		if !whole {
			g.Mark |= keyElsewhere
		}
		has, here := q.dedup.findKey(id, g.Mark&^keyElsewhere)
		if !has || !here && g.Mark&keyElsewhere == 0 {
			q.recordKey(b, id, g.Mark, keepUntil)
		}
	}
}

// acceptImport records a message that another node hands over. It returns false if the
// message is, or was, in the queue here. q.mu is held.
func (q *Queue) acceptImport(b *msgstore.Batch, s Stored, keepUntil uint32) bool {
	if s.Entry.QoS < 2 || s.Message.ID.IsZero() {
		return true
	}
	key := dedupRecord(s).Mark
	if _, here := q.dedup.findKey(s.Message.ID, key); here {
		return false
	}
	q.recordKey(b, s.Message.ID, key, keepUntil)
	return true
}

// recordElsewhere records that from now on only another node has the message in its queue.
// q.mu is held.
func (q *Queue) recordElsewhere(b *msgstore.Batch, s Stored) {
	if s.Entry.QoS < 2 {
		return
	}
	key := dedupRecord(s).Mark
	if _, here := q.dedup.findKey(s.Message.ID, key); here {
		q.recordKey(b, s.Message.ID, key|keyElsewhere, 0)
	}
}

// unpinKeys limits the protection of all keys to the time latest. Until then the nodes of
// the newest messages may still repeat them.
func (d *dedup) unpinKeys(latest uint32) {
	for _, ring := range d.rings {
		for i, until := range ring.keepUntil {
			ring.keepUntil[i] = min(until, latest)
		}
	}
}

// loadDedup reads the dedup keys from the store. They stay protected, as imports from former
// owners may have been interrupted. q.mu is held.
func (q *Queue) loadDedup() error {
	return q.m.cfg.Store.DedupKeys(q.id, func(slot uint16, g msgstore.DedupKey) bool {
		id := message.ID{Origin: g.Origin, Incarnation: g.Incarnation}
		ring := q.dedup.findRing(id)
		if ring == nil {
			ring = &dedupRing{origin: g.Origin, incarnation: g.Incarnation}
			q.dedup.rings = append(q.dedup.rings, ring)
		}
		for len(ring.keys) < int(slot) {
			ring.setSlot(len(ring.keys), 0, 0)
		}
		if g.Mark&^keyElsewhere >= ring.highest { // the newest key is about the highest
			ring.nextSlot = int(slot) + 1
		}
		ring.setSlot(int(slot), g.Mark, untilImported)
		return true
	})
}
