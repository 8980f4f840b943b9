package disklist

import (
	"unsafe"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Memory limits the items that any number of lists have in memory together. An item counts from the moment it enters a front until it
// is deleted or unloaded, and a message that several lists hold counts once. All its lists use the same transaction lock, which guards it.
//
// New items go to the disk while the limit is reached. Reading aims at half of the limit, in equal parts for all lists, and a list that
// has more than twice its part gives the surplus back in Trim.
type Memory struct {
	txns   *txn.Manager
	budget *budget.Budget
	pool   *budget.Pool
	// takesTurns: a list waits for room before it reads. Otherwise it may always read one item.
	takesTurns bool

	bytes        int // its part of the pool, which the Memory of another store may use too
	chargedLists int // lists that have items in memory
	loaded       int // items that were read from the disk
	shared       map[message.ID]*sharedMessage

	// line has the lists that wait for room. Those that begin with the same message share one place, so that they read and send it together.
	line            fifo.Queue[*place]
	places          map[message.ID]*place
	waiting, called int // the number of lists in each state

	fetches    fifo.Queue[*fetch]
	isFetching bool // runFetches is running
}

// sharedMessage is a message that items of several lists may refer to.
type sharedMessage struct {
	id          message.ID
	items, size int
}

// place is one position in Memory.line. It has the lists whose first unread item has the same message.
type place struct {
	id    message.ID
	lists []*List
}

// turn is the state of a list in the line.
type turn byte

const (
	notInLine turn = iota
	waiting
	// called: the list may read. That lasts until its next Trim.
	called
)

// charge says why an item counts.
type charge byte

const (
	notCharged charge = iota
	chargedAsNew
	chargedAsLoaded
)

const (
	itemBytes = int(unsafe.Sizeof(Item{}))
	// minSharedBytes is the size from which it is worth finding out whether another list has the same message.
	minSharedBytes = 1 << 10
)

// NewSegmentMemory returns the Memory for lists that pass an item on in the transaction that has read it. They never wait for each other.
// b may be nil.
func NewSegmentMemory(txns *txn.Manager, b *budget.Budget) *Memory {
	m := newMemory(txns, b)
	m.pool = &m.budget.Segments
	return m
}

// NewOutboxMemory returns the Memory for lists that keep an item until another node has answered. They take turns. b may be nil.
func NewOutboxMemory(txns *txn.Manager, b *budget.Budget) *Memory {
	m := newMemory(txns, b)
	m.pool, m.takesTurns = &m.budget.Outboxes, true
	return m
}

func newMemory(txns *txn.Manager, b *budget.Budget) *Memory {
	if b == nil {
		b = budget.New(budget.Unlimited)
	}
	return &Memory{txns: txns, budget: b, shared: map[message.ID]*sharedMessage{}, places: map[message.ID]*place{}}
}

// LeaveBudget returns all memory to the node's budget, because the lists are about to become garbage.
func (m *Memory) LeaveBudget() {
	m.pool.Add(-m.bytes)
	m.pool = &budget.New(budget.Unlimited).Outboxes
	m.pool.Add(m.bytes)
}

// limit is lower while the node is short of memory, because all that the lists give back is still on disk.
func (m *Memory) limit() int64 {
	if m.budget.Pressure() >= budget.Shedding {
		return m.pool.Limit() / 4
	}
	return m.pool.Limit()
}

// part returns the size up to which one list reads.
func (m *Memory) part() int {
	return int(min(m.limit()/2/int64(max(m.chargedLists+m.waiting+m.called, 1)), maxLoadedBytes))
}

func (m *Memory) isFull() bool { return m.pool.Used() >= m.limit() }

// isTight reports whether the rest of the limit is left to new items, so that a backlog does not force them onto the disk.
func (m *Memory) isTight() bool { return m.pool.Used() >= m.limit()/4*3 }

// hasRoomToRead lets one list read in any case, because new items and other stores might keep the memory tight for ever.
func (m *Memory) hasRoomToRead() bool { return !m.isTight() || m.loaded == 0 }

func (m *Memory) has(msg *message.Message) bool { return m.shared[msg.ID] != nil }

func (m *Memory) addBytes(n int) {
	m.bytes += n
	m.pool.Add(n)
}

func isShareable(it *Item) bool { return it.size >= minSharedBytes && !it.messageID().IsZero() }

// chargeItem counts an item, unless it counts already.
func (l *List) chargeItem(it *Item, why charge) {
	if it.charge != notCharged {
		return
	}
	m := l.memory
	it.charge = why
	if why == chargedAsLoaded {
		m.loaded++
	}
	if l.charged == 0 {
		m.chargedLists++
	}
	l.charged += itemBytes + it.size
	m.addBytes(itemBytes + m.addReference(it))
}

// addReference returns the number of bytes that the message of an item adds.
func (m *Memory) addReference(it *Item) int {
	if !isShareable(it) {
		return it.size
	}
	id := it.messageID()
	it.shared = m.shared[id]
	if it.shared != nil {
		it.shared.items++
		return 0
	}
	it.shared = &sharedMessage{id: id, items: 1, size: it.size}
	m.shared[id] = it.shared
	return it.size
}

// Release stops counting a taken item that its receiver may keep for long, so that it does not make other lists wait.
func (l *List) Release(it *Item) {
	if it.charge == notCharged {
		return
	}
	m := l.memory
	if it.charge == chargedAsLoaded {
		m.loaded--
	}
	it.charge = notCharged
	l.charged -= itemBytes + it.size
	if l.charged == 0 {
		m.chargedLists--
	}
	m.addBytes(-itemBytes - m.removeReference(it))
}

// removeReference returns the number of bytes that become free with the message of an item.
func (m *Memory) removeReference(it *Item) int {
	s := it.shared
	if s == nil {
		return it.size
	}
	it.shared = nil
	s.items--
	if s.items > 0 {
		return 0
	}
	delete(m.shared, s.id)
	return s.size
}

// IsBelowItsPart reports whether the list could read more without having to give it back.
func (l *List) IsBelowItsPart() bool { return l.charged < l.memory.part() && !l.memory.isTight() }

// takeTurn reports whether the list may read now. If it may not, and has no item whose deletion would make its owner try again, it
// joins the line.
func (l *List) takeTurn() (bool, error) {
	m := l.memory
	switch {
	case !m.takesTurns, l.turn == called:
		return true, nil
	case l.charged > 0:
		return l.IsBelowItsPart(), nil
	case m.waiting+m.called == 0 && m.hasRoomToRead():
		return true, nil
	}
	head, err := l.Head()
	if head == nil {
		return false, err
	}
	if m.has(head.Message) {
		return true, nil
	}
	m.lineUp(l, head.Message.ID)
	return false, nil
}

func (m *Memory) lineUp(l *List, first message.ID) {
	if l.turn != notInLine {
		return
	}
	p := m.places[first]
	if p == nil {
		p = &place{id: first}
		m.line.Push(p)
		if !first.IsZero() {
			m.places[first] = p
		}
	}
	p.lists = append(p.lists, l)
	l.turn = waiting
	m.waiting++
}

// passTurn ends the turn of a list, and calls the next ones if there is room.
func (m *Memory) passTurn(tx *txn.Tx, from *List) {
	if from.turn == called {
		from.turn = notInLine
		m.called--
	}
	if m.waiting == 0 || m.called > 0 || !m.hasRoomToRead() {
		return
	}
	p := m.line.PopFront()
	delete(m.places, p.id)
	m.waiting, m.called = m.waiting-len(p.lists), len(p.lists)
	for _, l := range p.lists {
		l.turn = called
		l.onReady(tx)
	}
}
