package router

import (
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// backlogRedispatch redispatches the backlog of offline group members on this node after another
// member of the group has come online: twice for each group, because a message may be on its way to
// an offline member's queue during the first run. The pause after each run limits the cost of clients
// that reconnect again and again, and of very many that connect at the same time.
type backlogRedispatch struct {
	mu       sync.Mutex
	runsLeft map[*group]int // of the groups with a run or a pause; 0 during the last of them
}

const (
	redispatchRuns  = 2
	redispatchPause = time.Second
)

// redispatchToOnline begins the runs for the groups of members that have come online.
func (r *Router) redispatchToOnline(members ...*member) {
	b := &r.backlogRedispatch
	for _, m := range members {
		g := m.group
		b.mu.Lock()
		_, running := b.runsLeft[g]
		b.runsLeft[g] = redispatchRuns
		b.mu.Unlock()
		if !running {
			r.redispatchBacklog(g)
		}
	}
}

// redispatchBacklog begins the next run for a group, unless there was the last one.
func (r *Router) redispatchBacklog(g *group) {
	b := &r.backlogRedispatch
	b.mu.Lock()
	if b.runsLeft[g] == 0 { // members that go offline later redispatch their messages themselves
		delete(b.runsLeft, g)
		b.mu.Unlock()
		return
	}
	b.runsLeft[g]--
	b.mu.Unlock()
	var ids []message.SessionID
	for _, m := range g.listMembers() {
		if m.isOfflineAt(r.cfg.Self) {
			ids = append(ids, m.session)
		}
	}
	r.cfg.Queues.RedispatchSessions(ids, func() {
		time.AfterFunc(redispatchPause, func() { r.startTask(func() { r.redispatchBacklog(g) }) })
	})
}

func (m *member) isOfflineAt(node message.NodeID) bool {
	return m.durable && m.owner() == node && !m.online.Load()
}

// listOfflineMembers lists the offline durable members of all groups whose queues are on a node.
func (t *tables) listOfflineMembers(node message.NodeID) (ids []message.SessionID) {
	t.sessionsMu.Lock()
	defer t.sessionsMu.Unlock()
	for id, p := range t.presences {
		if p.listMembers()[0].isOfflineAt(node) { // all members of a session have the same presence
			ids = append(ids, id)
		}
	}
	return ids
}
