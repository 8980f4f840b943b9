package outbox

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A QoS 2 message is resent if its publisher may have given it to another node before, and that node cannot be asked now. It is stored
// and acknowledged, but waits in a second outbox of its receiver until that node has answered. It is then deleted as a repeat, or
// offered. Newer QoS 2 messages of its topic wait behind it, and all other messages take the usual way through the first outbox. A note
// of the second outbox has the attempt and the topic of each resent entry.

// resent is the state of such an outbox.
type resent struct {
	// attempts has those without an answer, by the sequence number of their entry.
	attempts map[uint64]queue.Attempt
	// first is the lowest key of attempts, or noneWaits if there is none. All entries from first on wait.
	first uint64
	// topics has the topics of the entries from first on, whose newer messages have to follow them. It is cleared when attempts is empty.
	topics map[heldTopic]bool
	// follows is the last entry of the receiver's first outbox at the time of the last answer, or 0 once that has been delivered. The second
	// outbox waits for it, because it may be an older message of one of the topics.
	follows uint64
}

type heldTopic struct {
	mountpoint, name string
	qos              byte // of the PUBLISH
}

const noneWaits = math.MaxUint64

func newResent() *resent {
	return &resent{attempts: map[uint64]queue.Attempt{}, first: noneWaits, topics: map[heldTopic]bool{}}
}

func (r *resent) add(seq uint64, a queue.Attempt, topic string) {
	r.attempts[seq], r.first = a, min(r.first, seq)
	r.topics[heldTopic{a.Session.Mountpoint, strings.Clone(topic), 2}] = true
}

// recordFollower makes newer messages of a topic follow a new entry, if that has to wait for the answer to an attempt.
func (r *resent) recordFollower(msg *message.Message) {
	if t := (heldTopic{msg.Mountpoint, msg.Topic, msg.QoS}); r.first != noneWaits && !r.topics[t] {
		t.name = strings.Clone(t.name)
		r.topics[t] = true
	}
}

// AddResent is Add for a resent message. t.IsResent is set.
func (m *Manager) AddResent(tx *txn.Tx, t Target, it *disklist.Item, sharers int, a queue.Attempt) {
	it.IsStored = true
	m.Add(tx, t, it, sharers)
	if isDropped := it.Seq == 0; isDropped {
		return
	}
	b := m.boxes[t]
	b.resent.add(it.Seq, a, it.Message.Topic)
	tx.Batch().PutNote(b.list.Name, it.Seq, fields.AppendStrings(a.AppendBinary(nil), it.Message.Topic))
	m.hasResent.Store(true)
}

// FollowsResent reports whether a new message for a target has to go to its second outbox. While that has entries which need no answer any
// more, all messages go there, so that the two ways do not race. The topics of those entries are not known. This also applies if another
// resent message has arrived behind them.
func (m *Manager) FollowsResent(_ *txn.Tx, t Target, msg *message.Message) bool {
	if len(m.resentBoxes) == 0 {
		return false
	}
	t.IsResent = true
	b := m.boxes[t]
	if b == nil || b.list.Len() == 0 {
		return false
	}
	hasReleased := b.countWaiting() < int64(b.list.Len())
	return hasReleased || b.resent.topics[heldTopic{msg.Mountpoint, msg.Topic, msg.QoS}]
}

// countWaiting returns the number of entries that wait for the answer to an attempt, including those behind them.
func (b *box) countWaiting() int64 {
	if b.resent.first == noneWaits {
		return 0
	}
	return min(int64(b.list.Last()-b.resent.first+1), int64(b.list.Len()))
}

// isWaiting reports whether an entry of the outbox waits for the answer to an attempt, or for the first outbox.
func (b *box) isWaiting(seq uint64) bool {
	r := b.resent
	if r == nil {
		return false
	}
	if first := b.findFirstOutbox(); first == nil || first.list.Len() == 0 || first.answered >= r.follows {
		r.follows = 0
	}
	return seq >= r.first || r.follows != 0
}

// isHeadWaiting is isWaiting for the next entry to offer.
func (b *box) isHeadWaiting() bool {
	if b.resent == nil {
		return false
	}
	head, err := b.list.Head()
	b.m.logRead(err)
	return head != nil && b.isWaiting(head.Seq)
}

// isAboutToContinue reports whether a second outbox has all its answers, and waits only for a first outbox that makes progress.
func (b *box) isAboutToContinue() bool {
	first := b.findFirstOutbox()
	return b.resent.first == noneWaits && first != nil && !first.isStuck()
}

// findFirstOutbox returns nil if the receiver has none.
func (b *box) findFirstOutbox() *box {
	t := b.target
	t.IsResent = false
	return b.m.boxes[t]
}

func (b *box) followFirstOutbox() {
	if first := b.findFirstOutbox(); first != nil {
		b.resent.follows = first.list.Last()
	}
}

// HasResent implements queue.ResentKeeper.
func (m *Manager) HasResent() bool { return m.hasResent.Load() }

// ListResent implements queue.ResentKeeper. A message with many receivers has one attempt.
func (m *Manager) ListResent() (list []queue.Attempt) {
	m.cfg.Txns.Do(func(*txn.Tx) {
		isListed := map[queue.Attempt]bool{}
		for b := range m.resentBoxes {
			for _, a := range b.resent.attempts {
				if !isListed[a] && len(list) < queue.MaxAttempts {
					isListed[a], list = true, append(list, a)
				}
			}
		}
		m.hasResent.Store(len(list) > 0)
	})
	return list
}

// SettleResent implements queue.ResentKeeper.
func (m *Manager) SettleResent(repeats queue.Repeats) {
	txn.Visit(m.cfg.Txns, maps.Keys(m.resentBoxes), func(b *box, tx *txn.Tx) {
		if b.resent.first != noneWaits {
			b.settleResent(tx, repeats)
		}
	})
}

func (b *box) settleResent(tx *txn.Tx, repeats queue.Repeats) {
	r := b.resent
	r.first = noneWaits
	for _, seq := range slices.Sorted(maps.Keys(r.attempts)) {
		isRepeat, isSettled := repeats[r.attempts[seq]]
		if isRepeat {
			isSettled = b.deleteRepeat(tx, seq)
		}
		if !isSettled {
			r.first = min(r.first, seq)
			continue
		}
		delete(r.attempts, seq)
		tx.Batch().PutNote(b.list.Name, seq, nil) // the other node does not keep its answer for long
	}
	if r.first == noneWaits {
		clear(r.topics)
	}
	b.followFirstOutbox()
	b.schedule(tx)
}

// deleteRepeat returns false if the entry cannot be read yet.
func (b *box) deleteRepeat(tx *txn.Tx, seq uint64) (isSettled bool) {
	it, err := b.list.Find(seq)
	b.m.logRead(err)
	if it != nil { // otherwise it has expired, or its receiver has ended
		b.list.Take(it)
		b.remove(tx, it)
	}
	return err == nil && b.list.CanFind(seq)
}

// CountResent returns the number of entries that wait for the answer to an attempt, including those behind them.
func (m *Manager) CountResent() (n int64) {
	m.cfg.Txns.Do(func(*txn.Tx) {
		for b := range m.resentBoxes {
			n += b.countWaiting()
		}
	})
	return n
}
