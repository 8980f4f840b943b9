package migratecmd

import (
	"hash/fnv"
	"sync"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// contentCounts counts messages by a hash of their topic and payload.
type contentCounts map[uint64]int64

func (c contentCounts) addMessage(p *pb.ImportedPacket) {
	h := fnv.New64a()
	h.Write([]byte(p.GetTopic() + "\x00"))
	h.Write(p.GetPayload())
	c[h.Sum64()]++
}

// distinctMessages finds the copies among the moved messages. mosquitto counts a message once however many queues have it, so
// the copies of one broadcast would otherwise hide the loss of other messages.
type distinctMessages struct {
	mu      sync.Mutex    // guards the fields below
	highest contentCounts // in any one queue
	copies  int64
}

// addQueue takes equal messages in different queues for copies, unless they may be jobs, which go to one member each.
func (d *distinctMessages) addQueue(queue contentCounts, mayHaveJobs bool) {
	if mayHaveJobs {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.highest == nil {
		d.highest = contentCounts{}
	}
	for sum, n := range queue {
		d.copies += min(n, d.highest[sum])
		d.highest[sum] = max(n, d.highest[sum])
	}
}
