package transfer

import (
	"hash/fnv"
	"math"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Key identifies one delivery of a QoS 2 message to a session.
//
// Its Mark consists of the sequence number of the message id, the bit markElsewhere, and a tag for the
// subscription. The tag is needed because a session receives a message once through its own subscriptions
// and once through each shared group. The separate copies of overlapping_subscriptions arrive with the same key,
// so the router sets Delivery.MayRepeat for them only when a client repeats its PUBLISH. In the queue each has its own.
type Key = msgstore.DedupKey

// The layout of Key.Mark, which is stored and sent to other nodes.
const (
	markTagMask = 1<<23 - 1
	// markElsewhere is clear if the message is in the queue on this node or the client has received it. Both
	// repeated deliveries and imports of the message are then dropped. It is set if only another node has the
	// message in its queue. Repeated deliveries are then dropped, but that node may still hand it over.
	markElsewhere     = 1 << 23
	markSequenceShift = 24
)

// KeyOf returns the key of a message. group is empty for the session's own subscriptions.
func KeyOf(id message.ID, group, filter string) Key {
	return Key{Origin: id.Origin, Incarnation: id.Incarnation, Mark: id.Sequence<<markSequenceShift | uint64(subscriptionTag(group, filter))}
}

// KeyOfStored returns the key of a queued message. A Filter without a Group distinguishes the separate copies of a message.
func KeyOfStored(m msgstore.Stored) Key {
	k := KeyOf(m.Message.ID, m.Entry.Group, m.Entry.Filter)
	if m.Entry.Group == "" && m.Entry.Filter != "" {
		k.Mark |= uint64(hashTag("", m.Entry.Filter))
	}
	return k
}

// subscriptionTag returns the tag of a shared subscription, and 0 for the session's own subscriptions.
func subscriptionTag(group, filter string) uint32 {
	if group == "" {
		return 0
	}
	return hashTag(group, filter)
}

// hashTag returns a tag that is not 0.
func hashTag(group, filter string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte("g" + group + "\x00" + filter))
	return h.Sum32()&markTagMask | 1
}

func markedElsewhere(k Key) Key {
	k.Mark |= markElsewhere
	return k
}

// Limits bounds the keys that a session keeps.
type Limits struct {
	// Messages is the number of keys per incarnation of a node. The ring grows beyond it, up to 65,535, for
	// keys that are still protected: those of recent messages, which their node may send again after a crash,
	// and those that come from former owners while an import lasts.
	Messages int
	// Nodes is the number of node incarnations. If it is lower than the number of members, the keys of a
	// running node may be deleted. While keys are protected, there can be maxRingFactor times as many.
	Nodes int
}

// KeyWrite is a change of the stored keys. The zero value changes nothing.
type KeyWrite struct {
	// Put says that Key has to be stored in Slot. A Key whose Mark is 0 clears the slot.
	Put  bool
	Slot uint16
	Key  Key
	// Evict says that all keys with the origin and incarnation of Evicted have to be deleted first, because of
	// Limits.Nodes. Duplicates of those messages are no longer recognised.
	Evict   bool
	Evicted Key
}

// Keys is a bounded set of keys. The zero value is empty.
//
// Another node repeats a message if its link or process failed before the answer arrived, or if the publisher
// sends the message again. After a crash only the last messages of a node are uncertain, so each incarnation
// of a node has its own ring, and messages from other nodes cannot displace its keys.
type Keys struct {
	rings []*ring // in the order of their creation
}

// Has reports whether the set contains k.
func (ks *Keys) Has(k Key) bool { return ks.locate(k) != unknown }

// Add adds k and protects it for env.ProtectFor.
func (ks *Keys) Add(k Key, env Env) KeyWrite { return ks.put(k, env.protectUntil(), env) }

// Remove removes k.
func (ks *Keys) Remove(k Key) { ks.remove(k) }

// location says where the message of a key is.
type location byte

const (
	unknown   location = iota
	here               // in the queue on this node, or already received by the client
	elsewhere          // only in the session's queue on another node
)

func (ks *Keys) locate(k Key) location {
	r := ks.findRing(k)
	if r == nil {
		return unknown
	}
	switch slot := r.findSlot(k.Mark &^ markElsewhere); {
	case slot < 0:
		return unknown
	case r.marks[slot]&markElsewhere != 0:
		return elsewhere
	}
	return here
}

// findRing returns the ring for the node incarnation of k, or nil.
func (ks *Keys) findRing(k Key) *ring {
	for i := len(ks.rings) - 1; i >= 0; i-- {
		if r := ks.rings[i]; r.origin == k.Origin && r.incarnation == k.Incarnation {
			return r
		}
	}
	return nil
}

// put adds k or changes its location. The key is not overwritten before the time protectUntil.
func (ks *Keys) put(k Key, protectUntil uint32, env Env) KeyWrite {
	w := KeyWrite{Put: true, Key: k}
	r := ks.findRing(k)
	if r == nil {
		r = &ring{origin: k.Origin, incarnation: k.Incarnation}
		w.Evicted, w.Evict = ks.makeRoom(k.Origin, env)
		ks.rings = append(ks.rings, r)
	}
	slot := r.findSlot(k.Mark &^ markElsewhere)
	if slot < 0 {
		slot = r.chooseSlot(env.Messages, env.Now)
	}
	r.setSlot(slot, k.Mark, protectUntil)
	w.Slot = uint16(slot)
	return w
}

// maxRingFactor is the multiple of Limits.Nodes from which a ring is evicted even if its keys are protected.
const maxRingFactor = 4

// makeRoom evicts a ring if the limits require that before origin gets a new one.
func (ks *Keys) makeRoom(origin message.NodeID, env Env) (evicted Key, ok bool) {
	if len(ks.rings) < env.Nodes {
		return Key{}, false
	}
	i := ks.chooseEvicted(origin)
	r := ks.rings[i]
	if r.isProtected(env.Now) && len(ks.rings)/maxRingFactor < env.Nodes {
		return Key{}, false
	}
	ks.rings = slices.Delete(ks.rings, i, i+1)
	return r.key(0), true
}

// chooseEvicted returns the ring that makes room for a new one of origin: that of the process which has been
// restarted most often since. Among equals it is the first.
func (ks *Keys) chooseEvicted(origin message.NodeID) (chosen int) {
	most := 0
	for i, r := range ks.rings {
		later := 0
		if r.origin == origin {
			later++
		}
		for _, other := range ks.rings {
			if other.origin == r.origin && other.incarnation > r.incarnation {
				later++
			}
		}
		if later > most {
			chosen, most = i, later
		}
	}
	return chosen
}

func (ks *Keys) remove(k Key) KeyWrite {
	r := ks.findRing(k)
	if r == nil {
		return KeyWrite{}
	}
	slot := r.findSlot(k.Mark)
	if slot < 0 {
		return KeyWrite{}
	}
	r.marks[slot], r.protectUntil[slot] = 0, 0
	r.cleared = append(r.cleared, uint16(slot))
	delete(r.slots, k.Mark)
	return KeyWrite{Put: true, Slot: uint16(slot), Key: r.key(0)}
}

// restore puts a stored key into its slot. The slots of a ring arrive in ascending order.
func (ks *Keys) restore(slot uint16, k Key) {
	r := ks.findRing(k)
	if r == nil {
		r = &ring{origin: k.Origin, incarnation: k.Incarnation}
		ks.rings = append(ks.rings, r)
	}
	for len(r.marks) < int(slot) {
		r.setSlot(len(r.marks), 0, 0)
	}
	if k.Mark&^markElsewhere >= r.highest { // the highest key is usually the newest
		r.nextSlot = int(slot) + 1
	}
	r.setSlot(int(slot), k.Mark, untilImported)
}

// protect keeps k, which must be in the set, at least until a time.
func (ks *Keys) protect(k Key, until uint32) {
	r := ks.findRing(k)
	slot := r.findSlot(k.Mark &^ markElsewhere)
	r.protectUntil[slot] = max(r.protectUntil[slot], until)
}

// limitProtection ends the protection of all keys at the time latest, or earlier.
func (ks *Keys) limitProtection(latest uint32) {
	for _, r := range ks.rings {
		for i, until := range r.protectUntil {
			r.protectUntil[i] = min(until, latest)
		}
	}
}

// list returns all keys, the oldest of each ring first.
func (ks *Keys) list() (keys []Key) {
	for _, r := range ks.rings {
		for i := range r.marks {
			if mark := r.marks[(r.nextSlot+i)%len(r.marks)]; mark>>markSequenceShift != 0 {
				keys = append(keys, r.key(mark))
			}
		}
	}
	return keys
}

// untilImported protects a key until all sources have handed over their messages.
const untilImported = math.MaxUint32
