// Package bodycache keeps the large messages that a node has just exchanged with other nodes, so that each crosses the network once.
//
// A job of a pair takes three ways between its nodes: to the replica of the node that accepts it, to the node of its worker, and to the
// replica of that node. The first one carries the body, and the others only name it.
//
// The cache is no more than a guess about what another node has. A receiver that lacks a body says so, and gets it. So nothing that is
// stored depends on the cache, and it may be emptied at any time.
package bodycache

import (
	"hash/crc32"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// MaxBytes is the size above which a cache gains little.
const MaxBytes = 32 << 20

const (
	chunkBytes = 256 << 10
	// minWeight limits the number of bodies, so that their index stays in the processor's cache.
	minWeight = 4 << 10
	// A body is named for one to two ticks. The memory is released after idleTicks without a new body, when nobody names one any more.
	tick      = 5 * time.Second
	idleTicks = 3
)

// Cache has the most recent bodies, which are encoded messages. Its methods may be called from any goroutine. The zero value and nil
// keep nothing.
//
// Age is measured in weight: each body adds its size to a total, or minWeight if that is more.
type Cache struct {
	mu     sync.Mutex
	limit  int64
	bodies map[message.ID]body
	chunks fifo.Queue[*chunk] // oldest first
	total  int64
	// reach is the age up to which a body is named. It is below limit, because the receiver gets further bodies in the meantime, and it
	// falls after a miss, because the receiver may have less memory or more senders.
	reach int64
	// unusable is the total up to which no body is named any more.
	unusable int64

	timer *time.Timer // runs while there are bodies
	// totalAtTick is the total at the last tick, and has been the same for some ticks.
	totalAtTick int64
	sameTicks   int
}

type body struct {
	encoded []byte // nil after NoteStored
	sum     uint32
	// isDecoded: Decode has returned the body.
	isDecoded bool
	// total is that of the cache after the body.
	total int64
	// nodes have the body too: the one that has sent it, and the holder.
	nodes [2]message.NodeID
}

// chunk is the memory of consecutive bodies. It is used again, so a body is read only under the lock.
type chunk struct {
	bytes []byte
	ids   []message.ID
	// begin is the total of the cache before the first body.
	begin int64
}

// Checksum tells apart the copies of a message that have the same ID.
func Checksum(encoded []byte) uint32 {
	return crc32.Checksum(encoded, crc32.MakeTable(crc32.Castagnoli))
}

// SetLimit sets the size. With 0, the cache keeps nothing.
func (c *Cache) SetLimit(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if bytes != c.limit {
		c.limit, c.reach = bytes, bytes/4*3
		c.clear()
	}
}

func (c *Cache) clear() {
	c.bodies = nil
	c.chunks.Clear()
	if c.timer != nil {
		c.timer.Stop()
		c.timer = nil
	}
}

func (c *Cache) isUsable(b body) bool { return b.total > c.unusable && c.total-b.total <= c.reach }

// Keep copies a body that has come from a node.
func (c *Cache) Keep(encoded []byte, from message.NodeID) {
	id, err := message.ReadID(encoded)
	if c == nil || err != nil {
		return
	}
	sum := Checksum(encoded)
	c.mu.Lock()
	defer c.mu.Unlock()
	if last := c.makeRoom(len(encoded), true); last != nil {
		begin := len(last.bytes)
		last.bytes = append(last.bytes, encoded...)
		c.add(last, id, len(encoded), body{encoded: last.bytes[begin:], sum: sum, nodes: [2]message.NodeID{from}})
	}
}

// NoteStored records a body that the store of this node is about to send to its holder. It makes no copy, because the store has
// one for as long as the holder is likely to name it.
func (c *Cache) NoteStored(id message.ID, size int, sum uint32) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if b, ok := c.bodies[id]; ok && b.sum == sum && c.isUsable(b) {
		return
	}
	if last := c.makeRoom(size, false); last != nil {
		c.add(last, id, size, body{sum: sum})
	}
}

// KeepMessage is Keep for a message that is about to be sent on a link.
func (c *Cache) KeepMessage(m *message.Message) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if b, ok := c.bodies[m.ID]; ok && c.isUsable(b) {
		return
	}
	if last := c.makeRoom(m.Size(), true); last != nil {
		begin := len(last.bytes)
		last.bytes = m.AppendBinary(last.bytes)
		encoded := last.bytes[begin:]
		c.add(last, m.ID, len(encoded), body{encoded: encoded, sum: Checksum(encoded)})
	}
}

// makeRoom returns the chunk for a body, or nil if that is too large. With isCopied, the chunk has room for its bytes.
func (c *Cache) makeRoom(size int, isCopied bool) *chunk {
	if int64(size) > c.limit/8 {
		return nil
	}
	if c.chunks.Len() == 0 || c.total-c.chunks.Back().begin+int64(size) > chunkBytes {
		c.addChunk(int64(max(size, chunkBytes)))
	}
	last := c.chunks.Back()
	if isCopied && cap(last.bytes)-len(last.bytes) < size { // small bodies fill only a part of their weight
		last.bytes = make([]byte, 0, max(size, min(2*cap(last.bytes), chunkBytes), chunkBytes/4))
	}
	return last
}

// addChunk makes room for some weight.
func (c *Cache) addChunk(weight int64) {
	if c.chunks.Len() > 0 {
		c.total = max(c.total, c.chunks.Back().begin+chunkBytes) // the rest of it is wasted
	}
	next := new(chunk)
	for c.chunks.Len() > 0 && c.total+weight-c.chunks.Front().begin > c.limit {
		next = c.evictOldest()
	}
	if cap(next.bytes) > chunkBytes {
		next.bytes = nil
	}
	*next = chunk{next.bytes[:0], next.ids[:0], c.total}
	c.chunks.Push(next)
}

func (c *Cache) evictOldest() *chunk {
	oldest := c.chunks.PopFront()
	end := c.total
	if c.chunks.Len() > 0 {
		end = c.chunks.Front().begin
	}
	for _, id := range oldest.ids {
		if c.bodies[id].total <= end { // otherwise a later chunk has it too
			delete(c.bodies, id)
		}
	}
	return oldest
}

func (c *Cache) add(last *chunk, id message.ID, size int, b body) {
	weight := int64(max(size, minWeight))
	last.ids = append(last.ids, id)
	c.total += weight
	c.reach = min(c.reach+weight/16, c.limit/4*3)
	if c.bodies == nil {
		c.bodies, c.timer = map[message.ID]body{}, time.AfterFunc(tick, c.onTick)
	}
	b.total = c.total
	c.bodies[id] = b
}

func (c *Cache) onTick() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unusable = max(c.unusable, c.totalAtTick)
	c.sameTicks++
	if c.total != c.totalAtTick {
		c.totalAtTick, c.sameTicks = c.total, 0
	}
	if c.sameTicks >= idleTicks {
		c.clear()
	} else if c.timer != nil {
		c.timer.Reset(tick)
	}
}

// Confirm records that the holder has received some bodies.
func (c *Cache) Confirm(ids []message.ID, holder message.NodeID) {
	if c == nil || len(ids) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range ids {
		if b, ok := c.bodies[id]; ok {
			b.nodes[1] = holder
			c.bodies[id] = b
		}
	}
}

// FindShared reports whether a node probably has the body with an ID, and returns the checksum of that body.
func (c *Cache) FindShared(id message.ID, node message.NodeID) (sum uint32, isShared bool) {
	if c == nil {
		return 0, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	b, ok := c.bodies[id]
	isOnNode := b.nodes[0] == node || b.nodes[1] == node
	return b.sum, ok && c.isUsable(b) && isOnNode
}

// RecordMiss follows the answer of a node that has lacked a body. No body that the cache has so far is named again.
func (c *Cache) RecordMiss() {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unusable, c.reach = c.total, max(c.reach/2, c.limit/32)
}

// Append appends the body with an ID and a checksum to dst. It returns false if the cache lacks it.
func (c *Cache) Append(dst []byte, id message.ID, sum uint32) ([]byte, bool) {
	if c == nil {
		return dst, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	b, ok := c.bodies[id]
	if !ok || b.sum != sum || b.encoded == nil {
		return dst, false
	}
	return append(dst, b.encoded...), true
}

// Decode returns a copy of the message with an ID, or nil. isFirst says that it has returned no other copy.
func (c *Cache) Decode(id message.ID) (m *message.Message, isFirst bool) {
	if c == nil {
		return nil, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	b := c.bodies[id]
	if b.encoded == nil {
		return nil, false
	}
	isFirst, b.isDecoded = !b.isDecoded, true
	c.bodies[id] = b
	m, _ = message.Decode(b.encoded) // after an error, the sender is asked for the body
	return m, isFirst
}
