package message

import (
	"bytes"
	"math/bits"
	"sync"
	"sync/atomic"
	"weak"
)

// Memory allocates messages that one goroutine receives in sequence. Several share a block, as an
// allocation for each message took a tenth of the time that a message needs. The zero value is ready
// to use.
type Memory struct {
	began  bool   // New was called
	single bool   // the last message was the first, which may be the only one
	block  *block // nil until the second message
	used   int    // messages of block that are in use
	bytes  int    // payload bytes of block that are in use
}

// A block stays in memory for as long as one of its messages is in a queue. So it is for few messages,
// and contains only small payloads.
const (
	blockMessages = 8
	blockBytes    = 1024
	largestShared = blockBytes / blockMessages
)

// block is the memory of several messages. Most messages are written to a client at once, and are
// released then. A block whose messages are all released is used for others. It is still in the
// processor's cache, unlike memory from the collector.
type block struct {
	holds    atomic.Int32 // one for each message and for the Memory, until they are released
	messages [blockMessages]Message
	payloads [blockBytes]byte
	large    [blockMessages]*[]byte // the pooled payloads of the messages
}

var blocks = sync.Pool{New: func() any { return new(block) }}

func (b *block) release(holds int) {
	if b.holds.Add(int32(-holds)) != 0 {
		return
	}
	for i, p := range b.large {
		if p != nil {
			class, _ := classOf(len(*p))
			payloadPools[class].Put(p)
			b.large[i] = nil
		}
	}
	blocks.Put(b)
}

// Payloads of these sizes are used again with their block. The collector would otherwise run after every few thousand messages.
const (
	smallestPooled = 1<<10 + 1
	largestPooled  = 1 << 16
)

// payloadPools has four sizes for each power of two, so at most a fifth of the memory is unused.
var payloadPools [4 * (16 - 10)]sync.Pool

// classOf returns the pool for a payload of n bytes, and the size of the memory in that pool.
func classOf(n int) (class, size int) {
	shift := bits.Len(uint(n-1)) - 3
	quarters := (n-1)>>shift + 1 // 5 to 8
	return 4*(shift-8) + quarters - 5, quarters << shift
}

// copyLarge copies the payload of a message into pooled memory.
func (b *block) copyLarge(message int, payload []byte) []byte {
	class, size := classOf(len(payload))
	p, _ := payloadPools[class].Get().(*[]byte)
	if p == nil {
		p = new(make([]byte, size))
	}
	b.large[message] = p
	n := copy(*p, payload)
	return (*p)[:n:n]
}

// New returns an empty message.
func (m *Memory) New() *Message {
	m.single, m.began = !m.began, true
	if m.single {
		return new(Message)
	}
	if m.block == nil || m.used == blockMessages {
		m.Release()
		m.block = blocks.Get().(*block)
		m.block.holds.Store(1 + blockMessages)
	}
	msg := &m.block.messages[m.used]
	*msg = Message{block: m.block}
	m.used++
	return msg
}

// Copy returns a copy of the payload b of the message that New returned last.
func (m *Memory) Copy(b []byte) []byte {
	n := len(b)
	switch {
	case n == 0:
		return nil
	case n >= smallestPooled && n <= largestPooled && !m.single:
		return m.block.copyLarge(m.used-1, b)
	case n > largestShared || m.single:
		return bytes.Clone(b)
	}
	p := m.block.payloads[m.bytes:][:n:n]
	m.bytes += n
	copy(p, b)
	return p
}

// Release is called when the goroutine has finished with the messages that New has returned. Others may
// have them still.
func (m *Memory) Release() {
	if m.block != nil {
		m.block.release(1 + blockMessages - m.used)
	}
	m.block, m.used, m.bytes = nil, 0, 0
}

// Hold is called for a further holder that will call Release.
func (m *Message) Hold() {
	if m.block != nil {
		m.block.holds.Add(1)
	}
}

// Release is called by a holder of the message that does not need it any more, nor its payload. The
// caller must know all holders. Without a call of each the collector frees the memory.
func (m *Message) Release() {
	if m.block != nil {
		m.block.release(1)
	}
}

// LargeSize is the size from which a message is looked up by its ID instead of being read or sent again. A smaller one
// costs about as much as the entry that refers to it.
const LargeSize = 512

// IsLarge reports whether the payload is worth looking up by the ID of the message.
func (m *Message) IsLarge() bool { return len(m.Payload) >= LargeSize && !m.ID.IsZero() }

// Reference stands for a large message that was not read.
type Reference struct {
	ID ID
	// Size is that of the encoded message.
	Size int
}

// IsZero reports whether there is no such message.
func (r Reference) IsZero() bool { return r.ID.IsZero() }

// Table finds messages by their IDs for as long as something else keeps them in memory, so that all readers of a message
// use one copy. The zero value is ready to use, and its methods may be called from any goroutine.
type Table struct {
	mu      sync.Mutex
	byID    map[ID]weak.Pointer[Message]
	pruneAt int // the length at which the entries of collected messages are deleted
}

// minPruned is the number of entries below which a Table is not pruned.
const minPruned = 1024

// Find returns the message with an ID, or nil.
func (t *Table) Find(id ID) *Message {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byID[id].Value()
}

// Add returns the table's message with the ID of m. If there is none, it adds m, which must not come from a Memory.
func (t *Table) Add(m *Message) *Message {
	t.mu.Lock()
	defer t.mu.Unlock()
	if known := t.byID[m.ID].Value(); known != nil {
		return known
	}
	if len(t.byID) >= t.pruneAt {
		t.prune()
	}
	t.byID[m.ID] = weak.Make(m)
	return m
}

// Remove makes the table forget a message.
func (t *Table) Remove(id ID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.byID, id)
}

// prune makes a new map, because a map never shrinks.
func (t *Table) prune() {
	kept := map[ID]weak.Pointer[Message]{}
	for id, p := range t.byID {
		if p.Value() != nil {
			kept[id] = p
		}
	}
	t.byID, t.pruneAt = kept, max(2*len(kept), minPruned)
}
