package queue

import (
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// ApplyStoredQuota limits the longest queues of each user whose stored messages exceed a quota, until the next call. It returns
// those users. A quota of 0 is none, and the empty user has none.
func (m *Manager) ApplyStoredQuota(quota int64, findUser func(message.SessionID) string) (exceeding []string) {
	if quota <= 0 {
		m.quotaLimits.Store(nil)
		return nil
	}
	byUser, totals := map[string]map[message.SessionID]int64{}, map[string]int64{}
	for b := range m.EachBacklog {
		id := message.SessionID{Mountpoint: b.Mountpoint, ClientID: b.Name}
		if b.Bytes == 0 {
			continue
		}
		user := findUser(id)
		if byUser[user] == nil {
			byUser[user] = map[message.SessionID]int64{}
		}
		byUser[user][id] += b.Bytes
		totals[user] += b.Bytes
	}
	limits := map[message.SessionID]int64{}
	for user, sizes := range byUser {
		if user == "" || totals[user] <= quota {
			continue
		}
		exceeding = append(exceeding, user)
		limit := diskshare.FindLimit(slices.Collect(maps.Values(sizes)), quota)
		for id := range sizes {
			limits[id] = limit
		}
	}
	m.quotaLimits.Store(&limits)
	return exceeding
}

// isOverQuota reports whether ApplyStoredQuota keeps the queue from growing. The caller has locked q.mu.
func (q *Queue) isOverQuota() bool {
	limits := q.m.quotaLimits.Load()
	if limits == nil {
		return false
	}
	limit, isLimited := (*limits)[q.sessionID()]
	_, bytes := q.estimateBacklog()
	return isLimited && bytes >= limit
}
