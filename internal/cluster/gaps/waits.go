package gaps

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
)

// maxWait is the longest wait for a node that makes no progress. A flush may have begun just before the first message waited, and only the
// next one counts against handover.MaxStall.
const maxWait = 2 * handover.MaxStall

// AddWaits adds the sessions whose early messages have waited for longer than waits.Brief.
func (t *Tracker) AddWaits(list *waits.List) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for node, u := range t.nodes {
		if time.Since(u.waitingSince) >= waits.Brief {
			list.Add(waits.Wait{Kind: waits.MessageOrder, For: node, Count: int64(len(u.waiting)), Until: u.waitingSince.Add(maxWait)})
		}
	}
}
