package bodycache

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

const (
	limit          = 2 << 20
	sender, holder = message.NodeID(1), message.NodeID(2)
)

func makeMessage(seq uint64, size int) *message.Message {
	return &message.Message{ID: message.ID{Origin: sender, Sequence: seq}, Topic: "jobs", Payload: bytes.Repeat([]byte{byte(seq)}, size)}
}

func withCache(t *testing.T, test func(*testing.T, *Cache)) {
	synctest.Test(t, func(t *testing.T) {
		c := new(Cache)
		c.SetLimit(limit)
		defer c.SetLimit(0)
		test(t, c)
	})
}

func isShared(c *Cache, m *message.Message, node message.NodeID) bool {
	_, ok := c.FindShared(m.ID, node)
	return ok
}

func isKept(c *Cache, m *message.Message) bool {
	decoded, _ := c.Decode(m.ID)
	return decoded != nil && bytes.Equal(decoded.Payload, m.Payload)
}

// The memory of a body is used again, which must never show in the body of another message.
func TestBodyIsRightOrAbsent(t *testing.T) {
	withCache(t, func(t *testing.T, c *Cache) {
		random := rand.New(rand.NewPCG(1, 2))
		var all []*message.Message
		for seq := range uint64(2000) {
			m := makeMessage(seq, 1<<(10+random.IntN(9))+random.IntN(1000))
			if all = append(all, m); seq%2 == 0 {
				c.Keep(m.AppendBinary(nil), sender)
			} else {
				c.KeepMessage(m)
			}
			old := all[len(all)-1-random.IntN(min(len(all), 50))]
			want := old.AppendBinary(nil)
			got, isFound := c.Append(nil, old.ID, Checksum(want))
			if isFound && !bytes.Equal(got, want) || !isFound && isShared(c, old, sender) {
				t.Fatalf("after message %d, the cache has %d wrong bytes for message %d", seq, len(got), old.ID.Sequence)
			}
			size := 0
			for i := range c.chunks.Len() {
				size += cap((*c.chunks.At(i)).bytes)
			}
			if size > limit+chunkBytes || len(c.bodies) > limit/minWeight+chunkBytes/minWeight {
				t.Fatalf("after message %d, the cache has %d bodies in %d bytes", seq, len(c.bodies), size)
			}
		}
	})
}

func TestBodyIsNamedOnlyToNodesThatHaveIt(t *testing.T) {
	withCache(t, func(t *testing.T, c *Cache) {
		m := makeMessage(1, 2000)
		encoded := m.AppendBinary(nil)
		c.Keep(encoded, sender)
		if !isShared(c, m, sender) || isShared(c, m, holder) {
			t.Error("a body that has arrived must be named to its sender, and to no other node")
		}
		if c.Confirm([]message.ID{m.ID}, holder); !isShared(c, m, holder) {
			t.Error("a body is not named to the holder that has confirmed it")
		}
		if _, isFound := c.Append(nil, m.ID, Checksum(encoded)+1); isFound {
			t.Error("the cache has returned another copy of the message")
		}
		if c.RecordMiss(); isShared(c, m, sender) || !isKept(c, m) {
			t.Error("after a miss, a body must be kept, but not named")
		}
	})
}

func TestIdleCacheReleasesItsMemory(t *testing.T) {
	withCache(t, func(t *testing.T, c *Cache) {
		m := makeMessage(1, 2000)
		c.Keep(m.AppendBinary(nil), sender)
		if time.Sleep(2*tick + time.Second); isShared(c, m, sender) || !isKept(c, m) {
			t.Error("an old body must no longer be named while other nodes may still name it")
		}
		if time.Sleep(idleTicks * tick); isKept(c, m) || c.chunks.Len() > 0 {
			t.Error("an idle cache keeps its bodies")
		}
	})
}
