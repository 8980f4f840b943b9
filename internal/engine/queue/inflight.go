package queue

import (
	"cmp"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// inflight is the window of the session: the messages that have a packet identifier and are not completely acknowledged (MQTT 5.0 §4.4,
// §4.6). A message enters it before it is sent, and some wait in it for the disk, for a smaller window of a new connection, or for their
// turn.
//
// There are therefore two limits. hasRoom decides whether a message may enter, and exceedsWindow whether the present connection may be
// sent its PUBLISH. For example, a client had 20 messages in flight, and returns with a Receive Maximum of 5. All 20 stay in byID with
// their identifiers, but sentHere grows only to 5, and the others wait in toSend.
//
// Guarded by Queue.mu.
type inflight struct {
	// byID has all entries of the window. Only addEntry and removeEntry change it, because they also keep the sums below.
	byID idTable[entry]
	// toSend has the packets that are sent before any QoS 1 or 2 message of the backlog. It can have stale packets, which are skipped.
	toSend fifo.Queue[packetOut]

	lastOrder uint64 // the highest entry.order
	// progressOrder is the lowest order that the client has acknowledged since the last resendOlder, or 0. Later messages are not resent,
	// because the client is still working its way towards them.
	progressOrder uint64

	pubackOrder uint64 // the highest order that has got a PUBACK
	lastID      uint16 // last assigned packet identifier
	idOffset    uint16 // offset of the first identifier in its half
	timesHeavy  uint16 // how often bytes has reached maxBytes, until the metrics have it
	// upperHalf says that new identifiers come from 32768…65535 instead of 1…32767. An owner that lacks the queue of a former one uses the
	// other half, because the client may still hold identifiers from that node.
	upperHalf bool
	// reservedIDs are the identifiers of messages on disk that are not in byID, for example because they are blocked. The client may hold
	// them, and would take a new message with such an identifier for a repetition. So assignID skips them.
	reservedIDs map[uint16]struct{}
	// bytes is the size of all entries in byID. Only addBytes changes it.
	bytes int
	// sentHere sums up the entries with entry.sentHere, which count against the Receive Maximum of the present connection.
	sentHere tally
	// preassigned sums up the entries in the state entryPreassigned. Limits and reports count them as waiting, not as in flight.
	preassigned tally

	// activeAt is when the client was last sent a new message. It is 0 if it has acknowledged one since; see isHopeless.
	activeAt monotonic.Instant

	turns turns
	// retired is the number of entries that only keep an identifier in use; see retireID. retiredHere is the number of those that count in
	// sentHere. Invariant: retiredHere <= retired <= byID.len().
	retired, retiredHere int

	maxMessages    int   // Options.MaxInflight; 0 means no limit
	receiveMaximum int   // Options.ReceiveMaximum
	maxPreassigned int   // bounds preassigned
	maxBytes       int64 // from this size on, further messages wait; 0 means no limit

	pool *budget.Pool // counts the windows of all queues; nil without a budget, and after the end of the session
}

// tally is a number of messages and their size.
type tally struct{ messages, bytes int }

func (t *tally) add(e *entry) {
	t.messages++
	t.bytes += int(e.size)
}

func (t *tally) subtract(e *entry) {
	t.messages--
	t.bytes -= int(e.size)
}

// packetOut is the next packet of an entry. It is stale, and skipped, once the entry has
// moved on to another packet.
type packetOut struct {
	e      *entry
	pubrel bool
}

func (p packetOut) isStale() bool {
	return p.e.state == entryRemoved || p.pubrel != (p.e.state == entryReceived)
}

// pull collects the packets that one call of Attachment.Pull returns, and has the values that all of them need.
type pull struct {
	packets   []Out
	limit     int               // bounds packets
	now       int64             // Unix milliseconds, for the expiry of messages
	instant   monotonic.Instant // the same time, for retries
	bytes     int               // size of the payloads
	publishes int               // number of PUBLISHes that are not counted yet
	screen    *screen           // that of the Attachment
	recalls   uint32            // likewise
}

// pullBytes is the approximate size of the packets that one Pull returns, whatever its
// limit. The connection encodes them into one buffer.
const pullBytes = 256 << 10

func (p *pull) isFull() bool { return len(p.packets) >= p.limit || p.bytes >= pullBytes }

// addPacket appends an empty packet and returns it.
func (p *pull) addPacket() *Out {
	p.packets = append(p.packets, Out{})
	return &p.packets[len(p.packets)-1]
}

// idsPerHalf is the number of packet identifiers that a queue draws from; the upper half has
// one more.
const idsPerHalf = 32767

// firstIDOffset returns the offset within its half at which a session that has moved begins to draw packet identifiers.
//
// If two former owners are unreachable, both halves may have identifiers in flight. If all owners began at the same number, a client
// that has kept its state would take a new message for one of those. Different offsets make that unlikely, but not impossible. The
// offset also depends on the cluster and its generation, because the index begins again in a new cluster, and can repeat after a forced
// recovery.
func firstIDOffset(e message.Epoch) uint16 {
	start := uint64(e.Cluster)%idsPerHalf + uint64(e.Generation)*4099
	return uint16((start + e.Index%idsPerHalf*1021) % idsPerHalf)
}

// setLimits applies the options of a connection. The waiting messages of a clean session are in memory too, so its window gets only
// half of MaxOnlineBytes.
func (w *inflight) setLimits(o Options, stored bool) {
	w.maxMessages, w.maxBytes = o.MaxInflight, o.MaxInflightBytes
	w.maxPreassigned, w.receiveMaximum = o.MaxInflight, int(o.ReceiveMaximum)
	if o.LIFO { // a newer message may take the turn of each waiting one
		w.maxPreassigned = 0
	}
	share := o.MaxOnlineBytes
	if !stored {
		share /= 2
	}
	if share > 0 && (w.maxBytes == 0 || share < w.maxBytes) {
		w.maxBytes = share
	}
}

func (w *inflight) len() int { return w.byID.len() }

// isUnused reports whether the last packet identifier is the whole state.
func (w *inflight) isUnused() bool {
	return w.len() == 0 && w.toSend.Len() == 0 && len(w.reservedIDs) == 0 && w.timesHeavy == 0
}

// hasRoom reports whether one more message may be in flight. exceedsWindow decides what the present connection
// may be sent.
func (w *inflight) hasRoom() bool {
	n := w.byID.len()
	isBelowLimit := w.maxMessages == 0 || n-w.retired+w.retiredHere < w.findLimit()
	return n < idsPerHalf && isBelowLimit && !w.isHeavy()
}

// isHeavy reports whether the messages have reached the limit in bytes.
func (w *inflight) isHeavy() bool {
	return w.maxBytes > 0 && int64(w.bytes) >= w.maxBytes || w.isOverBudget()
}

// canPreassign reports whether one more waiting message may get its packet identifier early.
func (w *inflight) canPreassign() bool {
	return w.byID.len() < idsPerHalf && w.preassigned.messages < w.maxPreassigned && !w.isHeavy()
}

// reserveSlot reports whether e may enter the window. If the window is full, up to maxPreassigned stored messages may enter it ahead of
// their turn. Their packet identifiers are then durable when a place becomes free, so a long queue does not wait for the disk after each
// acknowledgement. A message that may expire or return to its group does not enter early, because it could no longer leave.
func (w *inflight) reserveSlot(e *entry) bool {
	if w.hasRoom() {
		return true
	}
	if e.seq == 0 || e.group != "" || e.msg.Expires != 0 || !w.canPreassign() {
		return false
	}
	e.state = entryPreassigned
	w.preassigned.add(e)
	return true
}

// entriesBySeq returns the entries by sequence number in the store.
func (w *inflight) entriesBySeq() map[uint64]*entry {
	m := make(map[uint64]*entry, w.byID.len())
	for _, e := range w.byID.all() {
		m[e.seq] = e
	}
	return m
}

// assignID gives e a packet identifier and appends it to the window. The window must have
// room.
func (w *inflight) assignID(e *entry) {
	first, last := uint16(1), uint16(idsPerHalf)
	if w.upperHalf {
		first, last = idsPerHalf+1, 65535
	}
	if w.byID.len()+len(w.reservedIDs) >= idsPerHalf { // too many are reserved: some of their messages were dropped for a limit
		w.reservedIDs = nil
	}
	id := w.lastID
	for {
		switch {
		case id < first || id > last:
			id = first + w.idOffset
		case id == last:
			id = first
		default:
			id++
		}
		if !w.isReserved(id) && w.byID.find(id) == nil {
			break
		}
	}
	w.lastID = id
	e.pid, e.order = id, 0
	w.addEntry(e)
}

func (w *inflight) isReserved(pid uint16) bool {
	if w.reservedIDs == nil { // saves a call for each message
		return false
	}
	_, ok := w.reservedIDs[pid]
	return ok
}

// reserveID excludes the identifier of a message on disk from assignment.
func (w *inflight) reserveID(pid uint16) {
	if w.reservedIDs == nil {
		w.reservedIDs = map[uint16]struct{}{}
	}
	w.reservedIDs[pid] = struct{}{}
}

// addEntry appends e, which has its identifier, to the window.
func (w *inflight) addEntry(e *entry) {
	if w.reservedIDs != nil {
		delete(w.reservedIDs, e.pid)
	}
	w.byID.set(e.pid, e)
	w.countSpecial(e, 1)
	wasHeavy := w.isHeavy()
	w.addBytes(int(e.size))
	if !wasHeavy && w.isHeavy() {
		w.timesHeavy++
	}
	if e.order != 0 {
		w.lastOrder = max(w.lastOrder, e.order)
	} else {
		w.setOrder(e)
	}
}

// setOrder puts e behind all others.
func (w *inflight) setOrder(e *entry) {
	w.lastOrder++
	e.order = w.lastOrder
}

// entries returns the messages in the order in which their packets have to be repeated: PUBLISHes in their
// original order [MQTT-4.6.0-1], then PUBRELs in the order of the PUBRECs [MQTT-4.6.0-4].
func (w *inflight) entries() []*entry {
	list := w.byID.all()
	slices.SortFunc(list, func(a, b *entry) int {
		if (a.state == entryReceived) != (b.state == entryReceived) {
			return cmp.Compare(a.state, b.state)
		}
		return cmp.Compare(a.order, b.order)
	})
	return list
}

// removeEntry removes e, which is acknowledged, dropped or moved.
func (w *inflight) removeEntry(e *entry) {
	if e.state == entryRemoved {
		return
	}
	w.byID.remove(e.pid)
	w.countSpecial(e, -1)
	w.addBytes(-int(e.size))
	if e.sentHere {
		w.sentHere.subtract(e)
	}
	if e.state == entryPreassigned {
		w.preassigned.subtract(e)
	}
	e.state = entryRemoved
}

// removePreassigned removes the messages that have their packet identifiers early and were not
// sent, with all unsent ones behind them, which must not overtake them. It returns them in their
// order, without packet identifiers.
func (w *inflight) removePreassigned() (early []*entry) {
	for _, e := range w.entries() {
		// On disk, a job with an identifier counts as sent, and no other member could get it.
		isStoredJob := e.isJob() && e.seq != 0
		mustWait := e.state == entryUnsent && (len(early) > 0 || isStoredJob)
		if e.state == entryPreassigned || mustWait {
			w.removeEntry(e)
			e.pid = 0
			early = append(early, e)
		}
	}
	return early
}
